/** Reads the report of predict.py. It comes from a provider, so nothing in it is taken on trust. */
import { counted, excerpt } from "../dataset/problems.ts";
import { countsIn } from "./follow-up-report.ts";

const COUNTS = ["predicted", "skipped", "truncated", "unfinished", "escaped"] as const;
const MARKED = " The last column marks such rows.";

/** Counts of rows, except that `escaped` counts the cells that got an apostrophe in the CSV file. */
export interface PredictReport extends Readonly<Record<(typeof COUNTS)[number], number>> {
  /** The name of the file that was read. A folder has none. */
  readonly file?: string;
  /** On the rows that have a true label. */
  readonly scores?: { readonly rows: number; readonly accuracy: number; readonly macroF1: number };
}

export function parsePredictReport(text: string): PredictReport | undefined {
  try {
    const report = JSON.parse(text);
    const counts = countsIn(report, COUNTS);
    const { rows, accuracy, macro_f1: macroF1 } = report.scores ?? {};
    const isScored = Number.isSafeInteger(rows) && [accuracy, macroF1].every(Number.isFinite);
    return (
      counts && {
        ...counts,
        ...(typeof report.file === "string" && { file: excerpt(report.file, 200) }),
        ...(isScored && { scores: { rows, accuracy, macroF1 } }),
      }
    );
  } catch {
    return undefined;
  }
}

/** Names a download of the CSV file after the file that was read, or else after its run. */
export function predictionsFileName({ file = "" }: PredictReport, runName: string): string {
  const stem = file.replace(/(\.\w+)?(\.gz)?$/i, "").replace(/[/\\:*?"<>|]/g, "_");
  return stem ? `${stem}-predictions.csv` : `${runName}.csv`;
}

export function describePredictScores({ scores }: PredictReport): string | undefined {
  const percent = (share: number): string => `${(100 * share).toFixed(1)}%`;
  return (
    scores &&
    `${percent(scores.accuracy)} accuracy and ${percent(scores.macroF1)} macro F1 on ${counted(scores.rows, "labelled row")}`
  );
}

export function predictWarningsOf({ skipped, truncated, unfinished, escaped }: PredictReport): string[] {
  return [
    skipped > 0
      ? `${counted(skipped, "row")} had no input that the model could read, and got no prediction.`
      : [],
    truncated > 0 ? `The model saw only a part of ${counted(truncated, "long input")}.${MARKED}` : [],
    unfinished > 0
      ? `${counted(unfinished, "answer")} reached the length limit before the end.${MARKED}`
      : [],
    escaped > 0
      ? `In the CSV file, an apostrophe keeps ${counted(escaped, "cell")} from becoming a formula. The JSONL file has the exact values.`
      : [],
  ].flat();
}
