/** The "Your data" panel of New run. Nothing leaves the browser here, except the base model's name, which goes to Hugging Face. */
import type { PickedFile } from "@dekuper/client";
import { formatBytes } from "@dekuper/protocol";
import { type Choices as Candidates, objectionTo } from "@dekuper/tune/data";
import type { StartModel } from "@dekuper/tune/recipes";
import { useMutation } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Card } from "../../ui/page.tsx";
import { withPickedFiles } from "../draft/add-files.ts";
import { readDroppedItems } from "../draft/dropped.ts";
import type { PickedItem } from "../draft/picked.ts";
import { FilePicker } from "../draft/picker.tsx";
import {
  originalFilesOf,
  type RecipePanelProps,
  withEarlierRun,
  withRecipeChoices,
} from "../draft/recipe.ts";
import type { CheckOutcome } from "./check-files.ts";
import { type ChoiceProps, choicesOf, goalOf, openQuestions, withRemedy } from "./choices.ts";
import { ColumnRoles } from "./column-roles.tsx";
import { DataPreview } from "./data-preview.tsx";
import { Objections, ProblemNotice } from "./data-problems.tsx";
import { DataQuestions } from "./data-questions.tsx";
import { ReadingOptions } from "./data-reading.tsx";
import { EarlierModelNotice, WithEarlierModel } from "./earlier-model.tsx";
import { ModelSettings } from "./model-settings.tsx";
import { CandidateField, EncodingField } from "./reading-fields.tsx";
import styles from "./recipe.module.css";
import { SampleData } from "./sample-data.tsx";
import { useDataCheck } from "./use-data-check.ts";

const FORMATS = {
  "Labelled text": "A CSV, Excel, JSON or Parquet file with texts and labels trains a classifier.",
  "Chats or plain text": "Conversations, prompts with answers, or prose tune a language model.",
  "Labelled images": "A folder or ZIP archive with a subfolder for each label trains an image classifier.",
};

export function RecipePanel({ draft, change }: RecipePanelProps) {
  const [isOver, setOver] = useState(false);
  const {
    mutate: add,
    isPending,
    error,
  } = useMutation({
    mutationFn: (picked: Promise<PickedItem[]>) => change(async (now) => withPickedFiles(now, await picked)),
    networkMode: "always",
  });
  const { data, earlier, isChecked } = draft.recipe ?? {};
  const originals = originalFilesOf(draft);
  const pickers = (
    <div className="row">
      <FilePicker label="Choose a file" isFolder={false} usesHandles={false} onPick={add} />
      <FilePicker label="Choose a folder" isFolder usesHandles={false} onPick={add} />
    </div>
  );
  const added = (start?: StartModel) => (
    <AddedData key={data?.addedAt} {...{ draft, change, originals, pickers, start }} />
  );
  return (
    <section
      aria-label="Data"
      className={styles.target}
      data-over={isOver}
      onDragOver={(event) => {
        event.preventDefault();
        setOver(true);
      }}
      onDragLeave={() => setOver(false)}
      onDrop={(event) => {
        event.preventDefault();
        setOver(false);
        add(readDroppedItems(event.dataTransfer, { usesHandles: false }));
      }}
    >
      <Card className={styles.sections}>
        {error && <ErrorNotice error={error} />}
        {isPending && <progress className={styles.progress} aria-label="Listing the files" />}
        {data && originals.length === 0 && (
          <Notice tone={isChecked ? "info" : "warning"}>
            {isChecked
              ? `This run reuses the checked rows of ${data.name}. To change the settings, add the data again.`
              : `${data.name} is empty, or this browser no longer has its copy. Add the data again.`}
          </Notice>
        )}
        {earlier && (
          <EarlierModelNotice
            {...earlier}
            onLeave={() => void change((now) => withEarlierRun(now, undefined))}
          />
        )}
        {originals.length === 0 ? (
          <DropZone pickers={pickers} sample={!earlier && <SampleData onPick={add} />} />
        ) : earlier ? (
          <WithEarlierModel earlier={earlier}>{added}</WithEarlierModel>
        ) : (
          added()
        )}
      </Card>
    </section>
  );
}

function DropZone({ pickers, sample }: { pickers: ReactNode; sample: ReactNode }) {
  return (
    <>
      <div className={styles.dropZone}>
        <h2>Drop your data here</h2>
        <p className="muted">It is checked in this browser, before anything is uploaded or paid.</p>
        {pickers}
      </div>
      {sample}
      <dl className={styles.formats}>
        {Object.entries(FORMATS).map(([title, about]) => (
          <div key={title}>
            <dt>{title}</dt>
            <dd className="muted">{about}</dd>
          </div>
        ))}
      </dl>
    </>
  );
}

function AddedData({
  originals,
  pickers,
  start,
  ...panel
}: RecipePanelProps & {
  originals: readonly PickedFile[];
  pickers: ReactNode;
  start: StartModel | undefined;
}) {
  const { draft, change } = panel;
  const { outcome, percent, retry } = useDataCheck(draft, originals, start);
  const choices = choicesOf(draft);
  const choosing: ChoiceProps = {
    choices,
    choose: (update) => void change((now) => withRecipeChoices(now, update(choicesOf(now)))),
  };
  const { names, columns, sheets = [], encodings } = useOffered(outcome);
  // Two goals share a kind of data, so the check may have found the columns of the other one.
  const rows =
    outcome?.rows && (!choices.goal || choices.goal === goalOf(outcome.rows.data)) ? outcome.rows : undefined;
  const questions = openQuestions(rows?.data.questions ?? [], choices);
  const isSettled = rows && questions.length === 0 && !objectionTo(rows.data, choices.skipsBadRows);
  const size = formatBytes(originals.reduce((sum, { blob }) => sum + blob.size, 0));
  return (
    <>
      <div className="row spread">
        <div className={styles.heading}>
          <h2>{draft.recipe?.data?.name}</h2>
          <p className="muted">{rows ? `${size}, ${rows.data.format}` : size}</p>
        </div>
        {pickers}
      </div>
      {(choices.encoding || outcome?.problem?.fault === "encoding") && (
        <EncodingField
          candidates={encodings}
          value={choices.encoding}
          onChoose={(encoding) => choosing.choose(() => ({ encoding }))}
        />
      )}
      {(sheets.length > 1 || choices.sheet) && (
        <CandidateField
          label="Sheet"
          unset="Choose"
          candidates={sheets}
          value={choices.sheet ?? outcome?.rows?.data.sheet}
          onChoose={(sheet) => choosing.choose(() => ({ sheet }))}
        />
      )}
      {names.length > 0 && <ColumnRoles names={names} candidates={columns} data={rows?.data} {...choosing} />}
      {outcome?.rows?.data.kind !== "labelled-images" && <ReadingOptions {...choosing} />}
      {outcome === undefined && (
        <label className="muted">
          Checking the data: {percent}%
          <progress className={styles.progress} value={percent} max={100} />
        </label>
      )}
      {outcome?.problem && <ProblemNotice {...outcome.problem} choose={choosing.choose} onRetry={retry} />}
      {rows && <Objections data={rows.data} {...choosing} />}
      {rows && (
        <DataQuestions
          questions={questions}
          choose={choosing.choose}
          onRemedy={(question) => choosing.choose((now) => withRemedy(now, rows.data, question))}
        />
      )}
      {isSettled ? (
        <ModelSettings key={goalOf(rows.data)} rows={rows} start={start} {...panel} {...choosing} />
      ) : (
        rows && <DataPreview {...rows} />
      )}
    </>
  );
}

/** What the selects offer. They stay on screen, and keep the focus, while the data is checked again. */
function useOffered(outcome: CheckOutcome | undefined): Candidates & { names: readonly string[] } {
  const [offered, setOffered] = useState<ReturnType<typeof useOffered> & { from?: CheckOutcome }>({
    names: [],
  });
  if (outcome === undefined || outcome === offered.from) return offered;
  const { rows, columnNames, candidates } = outcome;
  const names = rows || columnNames.length > 0 ? columnNames : offered.names;
  const sheets = rows?.data.sheets?.map((name) => ({ name, values: [] }));
  const next = {
    from: outcome,
    names,
    // Another sheet may have other values under the same names.
    columns: candidates?.columns,
    sheets: offered.sheets ?? candidates?.sheets ?? sheets,
    encodings: offered.encodings ?? candidates?.encodings,
  };
  setOffered(next);
  return next;
}
