import type { PickedFile } from "@dekuper/client";
import { isDekuperError } from "@dekuper/protocol";
import { excerpt, quotedList } from "@dekuper/tune/data";
import { predictTaskOf, type TunedRun, writePredictionRows } from "@dekuper/tune/recipes";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { counted } from "../../ui/count.ts";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { SelectField } from "../../ui/field.tsx";
import { Notice } from "../../ui/notice.tsx";
import { type PickedItem, topLevelEntriesOf } from "../draft/picked.ts";
import { FilePicker } from "../draft/picker.tsx";
import styles from "../recipe/recipe.module.css";
import { deleteUnreservedFolders, RowFiles, reserveFolder } from "../recipe/row-files.ts";
import { FollowUpOrder } from "./follow-up-order.tsx";
import { draftOfFollowUp } from "./use-follow-up.ts";

const EXAMPLE_LENGTH = 300;

interface Choice {
  readonly picked: Promise<PickedItem[]>;
  /** The column with the model's input, if it is not the one of the training. */
  readonly column?: string;
}

async function filesOf(item: PickedItem, folder = ""): Promise<PickedFile[]> {
  const path = folder + item.name;
  if (typeof item.content === "function") return [{ path, blob: await item.content() }];
  const entries = await topLevelEntriesOf(item);
  return (await Promise.all(entries.map(([name, content]) => filesOf({ name, content }, `${path}/`)))).flat();
}

async function prepare(tuned: TunedRun, { picked, column }: Choice) {
  const items = await picked;
  const files = (await Promise.all(items.map((item) => filesOf(item)))).flat();
  const [only] = files;
  const source =
    only && files.length === 1
      ? { name: only.path, content: only.blob }
      : { files: files.map(({ path, blob }) => ({ path, open: () => blob })) };
  await deleteUnreservedFolders();
  // An order may use the rows for as long as the tab is open.
  const { folder, release } = await reserveFolder();
  try {
    const written = new RowFiles(folder);
    const rows = await writePredictionRows(source, tuned, {
      columns: { [tuned.kind === "chat" ? "prompt" : "text"]: column },
      append: (path, content) => written.append(path, content),
    });
    const draft = draftOfFollowUp(await predictTaskOf(tuned, { rows }), await written.finish());
    return {
      name: quotedList(
        items.map(({ name }) => name),
        3,
      ),
      rows,
      draft,
    };
  } catch (error) {
    release();
    throw error;
  }
}

/** Reads a new file in the browser, shows what the model will get, and orders the predictions. */
export function PredictForm({ tuned, onPlaced }: { tuned: TunedRun; onPlaced: () => void }) {
  const [columns, setColumns] = useState<readonly string[]>([]);
  const { mutate, data, error, variables, isPending } = useMutation({
    mutationFn: (choice: Choice) => prepare(tuned, choice),
    onError: (problem) => {
      if (isDekuperError(problem) && problem.details.columns)
        setColumns(JSON.parse(String(problem.details.columns)));
    },
    networkMode: "always",
  });
  const pick = (picked: Choice["picked"]): void => {
    setColumns([]);
    mutate({ picked });
  };
  const lacksColumn = isDekuperError(error) && error.details.columns !== undefined;
  const example = data?.rows.example;
  return (
    <div className="stack">
      <p className="muted">
        The result has every row with all of its columns, so the provider gets those columns too.
      </p>
      <div className="row">
        <FilePicker label="Choose a file" isFolder={false} usesHandles={false} onPick={pick} />
        {tuned.kind === "labelled-images" && (
          <FilePicker label="Choose a folder" isFolder usesHandles={false} onPick={pick} />
        )}
      </div>
      {columns.length > 0 && variables && (
        <SelectField
          label="Input column"
          hint="The file lacks the column on which the model was trained."
          value={variables.column ?? ""}
          onChange={({ target: { value } }) => mutate({ ...variables, column: value })}
        >
          <option value="" disabled>
            Choose
          </option>
          {columns.map((name) => (
            <option key={name} value={name}>
              {excerpt(name)}
            </option>
          ))}
        </SelectField>
      )}
      {isPending && <p role="status">Reading the rows.</p>}
      {error && !lacksColumn && <ErrorNotice error={error} />}
      {data && example && (
        <>
          <p role="status">
            {data.name} has {counted(data.rows.rows, "row")}, and gets {quotedList(data.rows.added)}. The
            model's first input:
          </p>
          <pre className={styles.code}>
            {("text" in example
              ? [example.text]
              : example.messages.map((turn) => `${turn.role}: ${turn.content}`)
            )
              .map((line) => excerpt(line, EXAMPLE_LENGTH))
              .join("\n")}
          </pre>
          {data.rows.warnings.length > 0 && (
            <Notice tone="warning">
              <p className={styles.lines}>{data.rows.warnings.join("\n")}</p>
            </Notice>
          )}
        </>
      )}
      <FollowUpOrder draft={data?.draft} onPlaced={onPlaced} />
    </div>
  );
}
