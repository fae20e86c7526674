import { MIN_PRIVATE_WORK_BYTES } from "@dekuper/protocol";
import { useEffect } from "react";
import type { Hex } from "viem";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { InlineCode } from "../../ui/inline-code.tsx";
import { useRunViewStore } from "../supervisor/use-watch.ts";
import type { RunHeadline } from "../watch/run-headline.ts";
import type { RunSectionProps } from "../watch/run-view.ts";
import { failedRank } from "../watch/run-view.ts";
import { buttonFor, describeRemedy } from "./remedy-button.ts";
import styles from "./run.module.css";
import { useRerun, withFailureNote } from "./use-again.ts";
import { useRemedy } from "./use-remedy.ts";

/** How many final log lines of a failed run to show. */
const SHOWN_LOG_LINES = 8;

/** Buttons to rerun, edit or resume a finished run. For a failed run, it first shows the end of the log. */
export function RerunActions(props: RunSectionProps & { words: RunHeadline }) {
  const { run, view, spec, words } = props;
  const { again, isBusy, error, dialogs } = useRerun(run, spec);
  const watch = useRunViewStore(run);
  const { log, status, sites, files } = view;
  const { hasFailed, title, text = title } = words;
  const failed = failedRank(status);
  useEffect(() => void (hasFailed && watch?.readLog(failed)), [watch, hasFailed, failed]);
  const lines = hasFailed ? log.tail(failed, SHOWN_LOG_LINES) : "";
  const remedy = useRemedy(props, hasFailed);
  const cure = remedy && buttonFor(remedy);
  const cause = (status?.result?.statement.outcome === "NonZeroExit" && log.newest(failed)) || text;
  const hasCheckpoint = [status, ...(sites ?? [])].some((site) => site?.checkpoint);
  const hasFiles = files.length > 0 || (view.leftOut?.privateFiles?.bytes ?? 0) >= MIN_PRIVATE_WORK_BYTES;
  // The files of a success are its result, not work that is left to finish.
  const hasSaved = hasCheckpoint || (hasFiles && view.end?.kind !== "succeeded");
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
      {remedy && (
        <p>
          <InlineCode text={describeRemedy(remedy)} />
        </p>
      )}
      {spec?.group ? (
        <p>
          <InlineCode text="A member cannot run alone. Start all of them again with `dekuper run`." />
        </p>
      ) : (
        <div className="row">
          {cure && button(cure.label, (draft) => withFailureNote(cure.apply(draft), cause), true)}
          {hasFailed && button("Fix and run again", (draft) => withFailureNote(draft, cause), !cure)}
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
