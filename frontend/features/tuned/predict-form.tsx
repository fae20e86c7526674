import { isDekuperError } from "@dekuper/protocol";
import { excerpt, quotedList } from "@dekuper/tune/data";
import type { PredictionRows, TunedRun } from "@dekuper/tune/recipes";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { hintForApp } from "../../ui/describe-error.ts";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { FilePicker } from "../draft/picker.tsx";
import { CandidateField, EncodingField, LayoutField } from "../recipe/reading-fields.tsx";
import styles from "../recipe/recipe.module.css";
import { FollowUpOrder } from "./follow-up-order.tsx";
import { type PredictChoices, usePredictionRows } from "./use-prediction-rows.ts";

const EXAMPLE_LENGTH = 300;
/** The faults that one of the form's controls answers. */
const QUESTIONS: readonly unknown[] = ["columns", "sheet", "encoding", "header"];

type Reading = ReturnType<typeof usePredictionRows>;

/** Reads a new file in the browser, shows what the model will get, and orders the predictions. */
export function PredictForm({ tuned, onPlaced }: { tuned: TunedRun; onPlaced: () => void }) {
  const reading = usePredictionRows(tuned);
  const { read, choices, data, error, isPending } = reading;
  const pick = (picked: PredictChoices["picked"]): void => read({ picked });
  return (
    <div className="stack">
      <p className="muted">
        The result is your file with columns added, so the provider gets all of its columns.
      </p>
      <div className="row">
        <FilePicker label="Choose a file" isFolder={false} usesHandles={false} onPick={pick} />
        {tuned.kind === "labelled-images" && (
          <FilePicker label="Choose a folder" isFolder usesHandles={false} onPick={pick} />
        )}
      </div>
      {choices && <ReadingFields {...reading} kind={tuned.kind} choices={choices} />}
      {isPending && <p role="status">Reading the rows.</p>}
      {error && choices && <Problem error={error} onAnswer={(answer) => read({ ...choices, ...answer })} />}
      {data && <Preview {...data} />}
      <FollowUpOrder draft={data?.draft} onPlaced={onPlaced} />
    </div>
  );
}

/** Each select shows what was chosen, or else what the reader has taken. */
function ReadingFields({
  kind,
  choices,
  read,
  offered: { columns = [], sheets = [], encodings, isText = sheets.length === 0 },
  data,
}: Reading & Pick<TunedRun, "kind"> & { choices: PredictChoices }) {
  const { picked, sheet, encoding, format } = choices;
  const used = { ...data?.rows.used, ...choices.columns };
  const chooseInput = (column: string | undefined): void => {
    // A conversation is a list, which a table's cell holds as JSON.
    const isList = columns.some(({ name, values }) => name === column && /^\[\s*\{/.test(values[0] ?? ""));
    const role = kind !== "chat" ? "text" : isList ? "messages" : "prompt";
    read({ ...choices, columns: { [role]: column, ...(choices.columns?.label && { label: used.label }) } });
  };
  const hasTexts = kind !== "labelled-images";
  return (
    <div className={styles.fields}>
      {(sheets.length > 1 || sheet) && (
        <CandidateField
          label="Sheet"
          unset="Choose"
          candidates={sheets}
          value={sheet ?? data?.rows.sheet}
          onChoose={(name) => read({ picked, sheet: name })}
        />
      )}
      {columns.length > 0 && (
        <CandidateField
          label="Input column"
          unset={data ? "Automatic" : "Choose"}
          candidates={columns}
          value={choices.columns?.prompt ?? used.messages ?? used.prompt ?? used.text}
          onChoose={chooseInput}
        />
      )}
      {kind === "labelled-text" && columns.length > 1 && (
        <CandidateField
          label="True labels"
          unset={used.label ? "Automatic" : "None"}
          candidates={columns}
          value={used.label}
          onChoose={(label) => read({ ...choices, columns: { ...choices.columns, label } })}
        />
      )}
      {(hasTexts ? isText : encodings) && (
        <EncodingField
          candidates={encodings}
          value={encoding ?? data?.rows.encoding}
          onChoose={(name) => read({ picked, format, encoding: name })}
        />
      )}
      {hasTexts && (
        <LayoutField
          hasProse={false}
          value={format}
          onChoose={(name) => read({ picked, sheet, encoding, format: name })}
        />
      )}
    </div>
  );
}

function Problem({ error, onAnswer }: { error: Error; onAnswer: (answer: Partial<PredictChoices>) => void }) {
  if (!isDekuperError(error, "DATA_INVALID")) return <ErrorNotice error={error} />;
  const { fault } = error.details;
  return (
    <Notice tone={QUESTIONS.includes(fault) ? "info" : "bad"} alert>
      <p className={styles.lines}>
        {error.message}
        {error.message.includes("\n") ? "\n" : " "}
        {hintForApp(error.parts.hint)}
      </p>
      {fault === "header" && (
        <div className="row">
          <Button size="small" onClick={() => onAnswer({ format: "table" })}>
            It is a header
          </Button>
          <Button size="small" onClick={() => onAnswer({ format: "headerless" })}>
            It needs a prediction
          </Button>
        </div>
      )}
      {fault === "bad-rows" && (
        <div>
          <Button size="small" onClick={() => onAnswer({ skipBadRows: true })}>
            Leave such rows without a prediction
          </Button>
        </div>
      )}
    </Notice>
  );
}

function Preview({
  name,
  rows: { rows, added, labelled, example, warnings },
}: {
  name: string;
  rows: PredictionRows;
}) {
  const lines =
    "text" in example ? [example.text] : example.messages.map(({ role, content }) => `${role}: ${content}`);
  return (
    <>
      <p role="status">
        {name} has {counted(rows, "row")}, and gets {quotedList(added)}.
        {labelled > 0 && ` The model is scored on ${counted(labelled, "true label")}.`} The first input is:
      </p>
      <pre className={styles.code}>{lines.map((line) => excerpt(line, EXAMPLE_LENGTH)).join("\n")}</pre>
      {warnings.length > 0 && (
        <Notice tone="warning">
          <p className={styles.lines}>{warnings.join("\n")}</p>
        </Notice>
      )}
    </>
  );
}
