import { type CheckedData, describeBadRows, objectionTo } from "@dekuper/tune/data";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { hintForApp } from "../../ui/describe-error.ts";
import { SelectField } from "../../ui/field.tsx";
import { InlineCode } from "../../ui/inline-code.tsx";
import { Notice } from "../../ui/notice.tsx";
import { type DataProblem, describeProblem } from "./check-files.ts";
import type { ChoiceProps } from "./choices.ts";
import styles from "./recipe.module.css";

/** What spreadsheets write unless they are told to use UTF-8. */
const ENCODINGS = {
  "": "Unicode",
  "windows-1252": "Western European (Windows)",
  macintosh: "Western European (Mac)",
  "windows-1250": "Central European",
  "windows-1251": "Cyrillic",
  "windows-1253": "Greek",
  "windows-1254": "Turkish",
  "windows-1255": "Hebrew",
  "windows-1256": "Arabic",
  "windows-1257": "Baltic",
  "windows-1258": "Vietnamese",
  "windows-874": "Thai",
  gb18030: "Simplified Chinese",
  big5: "Traditional Chinese",
  shift_jis: "Japanese",
  "euc-kr": "Korean",
};

/** Replaces the SDK's hints where the panel has a control for the remedy. */
const HINTS: Readonly<Record<string, string>> = {
  columns: "Choose their roles above. If the header was judged wrongly, choose the file's layout.",
  encoding: "Choose the file's encoding above, and check the preview.",
};

export function EncodingField({ choices, choose }: ChoiceProps) {
  return (
    <SelectField
      label="Encoding"
      value={choices.encoding ?? ""}
      onChange={({ target: { value } }) => choose(() => ({ encoding: value || undefined }))}
    >
      {Object.entries(ENCODINGS).map(([encoding, title]) => (
        <option key={encoding} value={encoding}>
          {title}
        </option>
      ))}
    </SelectField>
  );
}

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
    <Notice tone={fault === "columns" ? "info" : "bad"} alert>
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
  const them = data.rows.bad === 1 ? "it" : "them";
  return (
    <>
      {data.rows.bad > 0 && (
        <Notice tone={skipsBadRows ? "neutral" : "warning"} alert={!skipsBadRows}>
          <strong>{skipsBadRows ? `Skipping ${bad}` : `${bad} cannot be used`}</strong>
          <p className={styles.lines}>{describeBadRows(data)}</p>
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
