import { NOTEBOOK_TASK, SHELL_TASK } from "@dekuper/client/internal/tasks";
import dynamic from "next/dynamic";
import { useEffect, useEffectEvent, useRef, useState } from "react";
import { Button } from "../../ui/button.tsx";
import { CopyButton } from "../../ui/copy.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { Notice } from "../../ui/notice.tsx";
import { PageHeader, Skeleton } from "../../ui/page.tsx";
import { withPickedFiles } from "../draft/add-files.ts";
import { allFilesOf, firstPathSegment, TASK_FILE } from "../draft/draft.ts";
import { commandOf, isFormEditable, listFieldOf } from "../draft/edit.ts";
import { isStart } from "../draft/examples.ts";
import { fieldErrorsOf } from "../draft/fields.ts";
import { shareLinkOf } from "../draft/link.ts";
import { isStaleFileError } from "../draft/load.ts";
import { pickedItemsFromFiles } from "../draft/picked.ts";
import { withPreselected } from "../draft/preselection.ts";
import { withRecipeEjected } from "../draft/recipe.ts";
import { FilesEditor } from "./files-editor.tsx";
import { CommandField, MachineFields } from "./form-fields.tsx";
import { LaunchOptions } from "./launch-options.tsx";
import { Offers } from "./offers.tsx";
import { PlanNotices, ResumeNotice } from "./plan-notices.tsx";
import type { Remedy } from "./remedies.ts";
import { RunButton } from "./run-button.tsx";
import { SecretFields } from "./secret-fields.tsx";
import { OtherDrafts, StartChoices } from "./start-choices.tsx";
import styles from "./submit.module.css";
import { describeMachine, OrderSummary } from "./summary.tsx";
import { useDraft } from "./use-draft.ts";
import { usePlan } from "./use-plan.ts";
import { CliInstructions } from "./with-command.tsx";

const RecipePanel = dynamic(async () => (await import("../recipe/recipe-panel.tsx")).RecipePanel, {
  loading: () => <Skeleton height="12rem" />,
});

/** These only keep a terminal or JupyterLab open, so the form does not show them. */
const STANDARD_COMMANDS: readonly string[] = [SHELL_TASK.command, NOTEBOOK_TASK.command];

type OpenDraft = NonNullable<ReturnType<typeof useDraft>>;

/** The New run page. The fields and task.yaml are two views of one draft. It has no `<form>`, so Enter cannot place an order. */
export function SubmitPage() {
  const open = useDraft();
  return (
    <>
      <PageHeader title="New run" action={open && <OtherDrafts value={open.name} onChange={open.choose} />} />
      {open && <StartChoices value={open.name} onChange={open.choose} />}
      {open ? <DraftForm key={open.number} {...open} /> : <Skeleton height="20rem" />}
    </>
  );
}

function DraftForm(open: OpenDraft) {
  const { draft, onChange, changeFiles, readFiles, choose, openCopy } = open;
  const plan = usePlan(draft);
  const onStale = useEffectEvent(() => void readFiles().catch(() => undefined)); // a notice shows the error
  useEffect(() => void (isStaleFileError(plan.error?.cause) && onStale()), [plan.error]);
  const editing = { draft, onChange, problems: fieldErrorsOf(plan.error) };
  const [openPath, setOpenPath] = useState("");
  const form = useRef<HTMLDivElement>(null);
  const side = useRef<HTMLElement>(null);

  const reveal = (name: string): void => {
    const find = (selector: string) => form.current?.querySelector<HTMLElement>(selector);
    const control = find(name === "files" ? "[type=file]" : `[name="${CSS.escape(name)}"]`);
    if (!control) setOpenPath(TASK_FILE);
    const target = control ?? find("[data-editor]");
    target?.closest("details")?.setAttribute("open", "");
    target?.scrollIntoView({ block: "center" });
    target?.focus({ preventScroll: true });
  };
  const onRemedy = (remedy: Remedy): void => {
    if ("change" in remedy) onChange(remedy.change(draft));
    else if ("control" in remedy) reveal(remedy.control);
    else {
      const files = allFilesOf(draft).filter(({ path }) => firstPathSegment(path) === remedy.trainOn);
      void choose("Data", (recipe) => withPickedFiles(recipe, pickedItemsFromFiles(files)));
    }
  };

  const { task, found, error } = plan;
  const hasCommand = isFormEditable(draft) && !draft.recipe && !STANDARD_COMMANDS.includes(commandOf(draft));
  return (
    <div className={styles.layout} ref={form}>
      <div className="stack">
        {draft.note && (
          <Notice tone="info">
            <p className={styles.note}>{draft.note}</p>
          </Notice>
        )}
        <ResumeNotice plan={plan} {...editing} />
        {draft.recipe && <RecipePanel draft={draft} change={changeFiles} />}
        <FilesEditor {...editing} changeFiles={changeFiles} chosen={openPath} choose={setOpenPath}>
          {draft.recipe?.isChecked && (
            <Button size="small" onClick={() => void openCopy(withRecipeEjected(draft))}>
              Show the code
            </Button>
          )}
        </FilesEditor>
        {hasCommand && <CommandField {...editing} />}
        <SecretFields file={plan.file} {...editing} />
        <LaunchOptions plan={plan} {...editing} />
      </div>
      <section className={styles.side} aria-label="Machine and price" ref={side}>
        <div className={styles.machine}>
          <MachineFields isSweep={plan.trials > 1} {...editing} />
          <p className={`muted ${styles.size}`}>{describeMachine(plan)}</p>
        </div>
        <div className={styles.action}>
          <OrderSummary plan={plan} onShowNotices={() => side.current?.scrollIntoView()} {...editing} />
          <RunButton
            draft={draft}
            plan={plan}
            readFiles={readFiles}
            onPlaced={() =>
              (draft.resume || draft.onlyFailed) &&
              onChange({ ...draft, resume: undefined, onlyFailed: undefined })
            }
          />
        </div>
        <div className={styles.notices}>
          <PlanNotices plan={plan} onRemedy={onRemedy} {...editing} />
          {listFieldOf(draft, "only").length > 0 && (
            <Button size="small" onClick={() => onChange(withPreselected(draft, undefined))}>
              Allow other providers
            </Button>
          )}
        </div>
      </section>
      <div className="stack">
        {task && found && found.hires > 0 && error === null && (
          <Offers task={task} found={found} {...editing} />
        )}
        <DraftActions {...open} />
      </div>
    </div>
  );
}

function DraftActions({ name, draft, discard }: OpenDraft) {
  const [dialog, setDialog] = useState<"command" | "discard">();
  const close = () => setDialog(undefined);
  const discarding = isStart(name) ? "Start over" : "Delete this draft";
  return (
    <>
      <div className="row">
        {!draft.recipe && (
          <>
            <CopyButton label="Copy link" text={() => location.origin + shareLinkOf(draft)} />
            <Button size="small" onClick={() => setDialog("command")}>
              Use the command
            </Button>
          </>
        )}
        <Button size="small" onClick={() => setDialog("discard")}>
          {discarding}
        </Button>
        {!draft.recipe && <span className="muted">A link has the editor's files, but no secrets.</span>}
      </div>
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
    </>
  );
}
