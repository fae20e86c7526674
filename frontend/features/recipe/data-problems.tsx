import { type CheckedData, describeBadRows, objectionTo } from "@dekuper/tune/data";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { hintForApp } from "../../ui/describe-error.ts";
import { InlineCode } from "../../ui/inline-code.tsx";
import { Notice } from "../../ui/notice.tsx";
import { type DataProblem, describeProblem } from "./check-files.ts";
import type { ChoiceProps } from "./choices.ts";
import styles from "./recipe.module.css";

/** Replaces the SDK's hints where the panel has a control for the remedy. */
const HINTS: Readonly<Record<string, string>> = {
  columns: "Choose their roles above. If the header was judged wrongly, choose the file's layout.",
  encoding: "Choose the file's encoding above, and check the preview.",
  sheet: "Choose one above.",
};

export function ProblemNotice({
  fault,
  task,
  message,
  hint,
  choose,
  onRetry,
}: DataProblem & Pick<ChoiceProps, "choose"> & { onRetry?: () => void }) {
  const advice =
    HINTS[fault] ??
    (hintForApp(hint) || (fault === "labels" ? "Check which column or folders hold the labels." : ""));
  return (
    <Notice tone={fault === "columns" || fault === "sheet" ? "info" : "bad"} alert>
      <p>
        {message} <InlineCode text={advice} />
      </p>
      {task === "several-labels" && (
        <div>
          <Button size="small" onClick={() => choose((now) => ({ ...now, combinesLabels: true }))}>
            Make each combination a label
          </Button>
        </div>
      )}
      {fault === "browser" && (
        <div>
          <Button size="small" onClick={onRetry}>
            Try again
          </Button>
        </div>
      )}
    </Notice>
  );
}

/** Lists the bad rows, and whatever else keeps the data from being trained on. */
export function Objections({ data, choices: { skipsBadRows }, choose }: ChoiceProps & { data: CheckedData }) {
  // The questions have their own notices.
  const objection = (skips: boolean) => objectionTo({ ...data, questions: [] }, skips);
  const other = objection(true);
  const unsupported = [objection(Boolean(skipsBadRows))].find(
    (error) => error?.details.fault === "unsupported",
  );
  const shown = unsupported ?? (other?.details.fault === "bad-rows" ? undefined : other);
  const bad = counted(data.rows.bad, data.kind === "labelled-images" ? "image" : "row");
  const advice = data.badRows.find((row) => row.advice)?.advice;
  const them = data.rows.bad === 1 ? "it" : "them";
  return (
    <>
      {data.rows.bad > 0 && (
        <Notice tone={skipsBadRows ? "neutral" : "warning"} alert={!skipsBadRows}>
          <strong>{skipsBadRows ? `Skipping ${bad}` : `${bad} cannot be used`}</strong>
          <p className={styles.lines}>{describeBadRows(data)}</p>
          {advice && !skipsBadRows && <p>{advice}.</p>}
          {!skipsBadRows && !other && (
            <div className="row">
              <Button size="small" onClick={() => choose((now) => ({ ...now, skipsBadRows: true }))}>
                Continue without {them}
              </Button>
              or correct the data and add it again.
            </div>
          )}
        </Notice>
      )}
      {shown && <ProblemNotice {...describeProblem(shown)} choose={choose} />}
    </>
  );
}
