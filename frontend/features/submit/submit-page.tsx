import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Choices } from "../../ui/choices.tsx";
import { CopyButton } from "../../ui/copy.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { TextField } from "../../ui/field.tsx";
import { Notice } from "../../ui/notice.tsx";
import { PageHeader, Skeleton } from "../../ui/page.tsx";
import { hasForm } from "../draft/edit.ts";
import { FIELDS, problemsOf } from "../draft/fields.ts";
import { draftNames } from "../draft/kept-drafts.ts";
import { linkTo } from "../draft/link.ts";
import { FilesEditor } from "./files-editor.tsx";
import { Fields, GpuFields } from "./form-fields.tsx";
import { PlanPanel } from "./plan-panel.tsx";
import { RunButton } from "./run-button.tsx";
import { SecretFields } from "./secret-fields.tsx";
import styles from "./submit.module.css";
import { useDraft } from "./use-draft.ts";
import { usePlan } from "./use-plan.ts";
import { WithCommand } from "./with-command.tsx";

type OpenDraft = NonNullable<ReturnType<typeof useDraft>>;

const MACHINE_OF_SWEEP = {
  ...FIELDS.machine,
  budget: { ...FIELDS.machine.budget, label: "Most for each run" },
};

/** Orders a run. The form and task.yaml are two views of one draft. There is no `<form>`, so Enter orders nothing. */
export function SubmitPage() {
  const open = useDraft();
  const names = Object.fromEntries(draftNames().map((name) => [name, name]));
  return (
    <>
      <PageHeader
        title="New run"
        action={
          open && <Choices label="Start from" options={names} value={open.name} onChange={open.choose} />
        }
      />
      {open ? <DraftForm key={open.name} {...open} /> : <Skeleton height="20rem" />}
    </>
  );
}

function DraftForm({ draft, onChange, reset }: OpenDraft) {
  const plan = usePlan(draft);
  const problems = problemsOf(plan.error);
  const editing = { draft, onChange, problems };
  const isForm = hasForm(draft);
  const [dialog, setDialog] = useState<"command" | "reset">();
  const close = () => setDialog(undefined);
  return (
    <div className={styles.layout}>
      <div className="stack">
        {draft.note && (
          <Notice tone="info">
            <p className={styles.note}>{draft.note}</p>
          </Notice>
        )}
        <FilesEditor {...editing} />
        <div className={styles.pairs}>
          {isForm && <Fields fields={FIELDS.work} {...editing} />}
          <SecretFields file={plan.file} {...editing} />
          <TextField
            label="Sweep"
            placeholder="One run"
            hint="A run for each value of a variable: LR=1e-3,1e-4"
            value={draft.sweep ?? ""}
            error={problems.sweep}
            onChange={({ target }) => onChange({ ...draft, sweep: target.value })}
          />
        </div>
        {isForm && (
          <details
            ref={(details) => {
              if (details && Object.keys(problems).some((path) => path in FIELDS.more)) details.open = true;
            }}
          >
            <summary>More options</summary>
            <div className={styles.more}>
              <Fields fields={FIELDS.more} {...editing} />
            </div>
          </details>
        )}
        <div className="row">
          <CopyButton label="Copy link" text={() => location.origin + linkTo(draft)} />
          <Button size="small" onClick={() => setDialog("command")}>
            Use the command
          </Button>
          {reset && (
            <Button size="small" variant="ghost" onClick={() => setDialog("reset")}>
              Back to the example
            </Button>
          )}
        </div>
        <p className="muted">A link holds the files that the editor shows, without your secrets.</p>
      </div>
      <section className={styles.side} aria-label="Machine and price">
        <div className={`stack ${styles.plan}`}>
          <div className={styles.machine}>
            {isForm && <GpuFields {...editing} />}
            {isForm && <Fields fields={plan.runs > 1 ? MACHINE_OF_SWEEP : FIELDS.machine} {...editing} />}
            {(!isForm || draft.duration) && (
              <TextField
                label="Time limit"
                hint="Replaces that of task.yaml"
                value={draft.duration ?? ""}
                onChange={({ target }) => onChange({ ...draft, duration: target.value })}
              />
            )}
          </div>
          <PlanPanel plan={plan} {...editing} />
        </div>
        <div className={styles.action}>
          <RunButton draft={draft} plan={plan} />
        </div>
      </section>
      <Dialog open={dialog === "command"} title="Use the command" onClose={close}>
        <WithCommand draft={draft} />
      </Dialog>
      <Dialog open={dialog === "reset"} title="Back to the example?" onClose={close}>
        <Button
          variant="danger"
          onClick={() => {
            reset?.();
            close();
          }}
        >
          Discard my changes
        </Button>
      </Dialog>
    </div>
  );
}
