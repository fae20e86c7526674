import { MIN_PRIVATE_WORK_BYTES } from "@dekuper/protocol";
import { useEffect } from "react";
import type { Hex } from "viem";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { InlineCode } from "../../ui/inline-code.tsx";
import { useMachines } from "../submit/use-draft.ts";
import { useRunViewStore } from "../supervisor/use-watch.ts";
import type { RunHeadline } from "../watch/run-headline.ts";
import type { RunSectionProps } from "../watch/run-view.ts";
import { failedRank } from "../watch/run-view.ts";
import { hintFor, remedyFor } from "./remedies.ts";
import styles from "./run.module.css";
import { useRerun, withFailureNote } from "./use-again.ts";

/** How many final log lines of a failed run to show. More are searched for the cause, as torchrun appends its own report. */
const SHOWN_LOG_LINES = 8;
const SEARCHED_LOG_LINES = 100;

/** Buttons to rerun, edit or resume a finished run. For a failed run, it first shows the end of the log. */
export function RerunActions({ run, view, spec, words }: RunSectionProps & { words: RunHeadline }) {
  const { again, isBusy, error, dialogs } = useRerun(run, spec);
  const machines = useMachines() ?? [];
  const watch = useRunViewStore(run);
  const { log, status, sites, files, incidents, isSettled } = view;
  const { hasFailed, title, text = title } = words;
  const failed = failedRank(status);
  useEffect(() => void (hasFailed && watch?.readLog(failed)), [watch, hasFailed, failed]);
  const lines = hasFailed ? log.tail(failed, SHOWN_LOG_LINES) : "";
  const isKnown = hasFailed && status && spec && (incidents || isSettled);
  const searched = isKnown ? log.tail(failed, SEARCHED_LOG_LINES) : "";
  const remedy = isKnown ? remedyFor(searched, status, spec, machines, incidents) : undefined;
  const hint = isKnown ? hintFor(searched, status, spec, incidents) : undefined;
  const cause = (status?.result?.statement.outcome === "NonZeroExit" && log.newest(failed)) || text;
  const hasSaved =
    files.length > 0 ||
    (view.leftOut?.privateFiles?.bytes ?? 0) >= MIN_PRIVATE_WORK_BYTES ||
    [status, ...(sites ?? [])].some((site) => site?.checkpoint);
  const button = (label: string, change: Parameters<typeof again>[0], isFirst = false) => (
    <Button variant={isFirst ? "primary" : "secondary"} disabled={isBusy} onClick={() => again(change)}>
      {label}
    </Button>
  );
  return (
    <>
      {lines !== "" && (
        <pre className={styles.lastLines} role="alert" aria-label="Last lines of the log">
          {(status?.workers.length ?? 0) > 1 && `worker-${failed}:\n`}
          {lines}
        </pre>
      )}
      {hint && (
        <p>
          <InlineCode text={hint} />
        </p>
      )}
      {spec?.group ? (
        <p>
          <InlineCode text="A member cannot run alone. Start all of them again with `dekuper run`." />
        </p>
      ) : (
        <div className="row">
          {remedy && button(remedy.label, (draft) => withFailureNote(remedy.apply(draft), cause), true)}
          {hasFailed && button("Fix and run again", (draft) => withFailureNote(draft, cause), !remedy)}
          {button("Run again", undefined)}
          {!hasFailed && button("Change and run", (draft) => draft)}
          {hasSaved && !run.allowance && button("Resume", (draft) => ({ ...draft, resume: run.id as Hex }))}
        </div>
      )}
      {error !== null && <ErrorNotice error={error} />}
      {dialogs}
    </>
  );
}
