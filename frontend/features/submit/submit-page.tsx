import { SHELL_TASK } from "@dekuper/client/internal";
import { useEffect, useEffectEvent, useRef, useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Choices } from "../../ui/choices.tsx";
import { CopyButton } from "../../ui/copy.tsx";
import { counted } from "../../ui/count.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { TextField } from "../../ui/field.tsx";
import { Notice } from "../../ui/notice.tsx";
import { PageHeader, Skeleton } from "../../ui/page.tsx";
import { commandOf, isFormEditable } from "../draft/edit.ts";
import { isStart } from "../draft/examples.ts";
import { fieldErrorsOf, MAIN_FIELDS } from "../draft/fields.ts";
import { draftNames } from "../draft/kept-drafts.ts";
import { shareLinkOf } from "../draft/link.ts";
import { isStaleFileError } from "../draft/load.ts";
import { FilesEditor } from "./files-editor.tsx";
import { AdvancedFields } from "./folded-fields.tsx";
import { Fields, GpuFields } from "./form-fields.tsx";
import { ManagedFields } from "./managed-fields.tsx";
import { PlanPanel } from "./plan-panel.tsx";
import { PlanWarnings, warningsOfPlan } from "./plan-warnings.tsx";
import { RunButton } from "./run-button.tsx";
import styles from "./submit.module.css";
import { OrderSummary } from "./summary.tsx";
import { useDraft } from "./use-draft.ts";
import { usePlan } from "./use-plan.ts";
import { CliInstructions } from "./with-command.tsx";

type OpenDraft = NonNullable<ReturnType<typeof useDraft>>;

/** Names the budget field. It is no limit on the total for a sweep, or for a managed run, whose controller costs extra. */
function machineFieldsOf(isSweep: boolean, isManaged: boolean): typeof MAIN_FIELDS.machine {
  const { budget } = MAIN_FIELDS.machine;
  const label = isSweep ? "Most for each run" : isManaged ? "Budget" : budget.label;
  return {
    ...MAIN_FIELDS.machine,
    budget: { ...budget, label, ...(isManaged && { placeholder: "Required" }) },
  };
}

/** The New run page. The fields and task.yaml are two views of one draft. It has no `<form>`, so Enter cannot place an order. */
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
      {open ? <DraftForm key={open.number} {...open} /> : <Skeleton height="20rem" />}
    </>
  );
}

function DraftForm({ name, draft, onChange, changeFiles, readFiles, discard }: OpenDraft) {
  const plan = usePlan(draft);
  const onStale = useEffectEvent(() => void readFiles().catch(() => undefined)); // the plan panel shows the error
  useEffect(() => void (isStaleFileError(plan.error?.cause) && onStale()), [plan.error]);
  const problems = fieldErrorsOf(plan.error);
  const editing = { draft, onChange, problems };
  const isForm = isFormEditable(draft);
  const [dialog, setDialog] = useState<"command" | "discard">();
  const discarding = isStart(name) ? "Back to the example" : "Delete this draft";
  const warnings = warningsOfPlan(plan).length;
  const warningList = useRef<HTMLElement>(null);
  const close = () => setDialog(undefined);
  return (
    <div className={styles.layout}>
      <div className="stack">
        {draft.note && (
          <Notice tone="info">
            <p className={styles.note}>{draft.note}</p>
          </Notice>
        )}
        <FilesEditor {...editing} changeFiles={changeFiles} />
        {isForm && (
          <div className={styles.work}>
            <Fields
              fields={
                commandOf(draft) === SHELL_TASK.command ? { name: MAIN_FIELDS.work.name } : MAIN_FIELDS.work
              }
              {...editing}
            />
          </div>
        )}
        <ManagedFields {...editing} />
        <AdvancedFields file={plan.file} {...editing} />
        <div className="row">
          <CopyButton label="Copy link" text={() => location.origin + shareLinkOf(draft)} />
          <Button size="small" onClick={() => setDialog("command")}>
            Use the command
          </Button>
          <Button size="small" variant="ghost" onClick={() => setDialog("discard")}>
            {discarding}
          </Button>
        </div>
        <p className="muted">A link holds the files that the editor shows, without your secrets.</p>
      </div>
      <section className={styles.side} aria-label="Machine and price">
        <div className={`stack ${styles.plan}`}>
          <div className={styles.machine}>
            {isForm && <GpuFields {...editing} />}
            {isForm && (
              <Fields fields={machineFieldsOf(plan.runs > 1, draft.managed !== undefined)} {...editing} />
            )}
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
        {warnings > 0 && (
          // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region has to be reachable by keyboard
          <section ref={warningList} className={styles.warningList} aria-label="Warnings" tabIndex={0}>
            <PlanWarnings plan={plan} {...editing} />
          </section>
        )}
        <OrderSummary plan={plan} {...editing} />
        <div className={styles.action}>
          {warnings > 0 && (
            <Button
              size="small"
              variant="ghost"
              className={styles.toWarnings}
              onClick={() => warningList.current?.scrollIntoView({ block: "center" })}
            >
              <span className={styles.warnings}>Show {counted(warnings, "warning")}</span>
            </Button>
          )}
          <RunButton
            draft={draft}
            plan={plan}
            readFiles={readFiles}
            onPlaced={() => draft.resume && onChange({ ...draft, resume: undefined })}
          />
        </div>
      </section>
      <Dialog open={dialog === "command"} title="Use the command" onClose={close}>
        <CliInstructions draft={draft} />
      </Dialog>
      <Dialog open={dialog === "discard"} title={`${discarding}?`} onClose={close}>
        <Button
          variant="danger"
          onClick={() => {
            void discard();
            close();
          }}
        >
          Discard my changes
        </Button>
      </Dialog>
    </div>
  );
}
