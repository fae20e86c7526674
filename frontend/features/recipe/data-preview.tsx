import {
  type CheckedData,
  describeLanguage,
  exampleOf,
  excerpt,
  isForeign,
  quotedList,
} from "@dekuper/tune/data";
import { useEffect, useState } from "react";
import { counted } from "../../ui/count.ts";
import { Notice } from "../../ui/notice.tsx";
import type { CheckedRows } from "./check-files.ts";
import example from "./data-example.module.css";
import styles from "./recipe.module.css";
import { TextTable } from "./text-table.tsx";

const LISTED_LABELS = 12;
const CELL_LENGTH = 160;
const TITLES = {
  chat: ["Prompt", "Answer"],
  text: ["Text"],
  "labelled-text": ["Text", "Label"],
  "labelled-images": ["Image", "Label"],
} as const;

/** The first rows as the recipe will read them, with the counts of rows and labels. `lengthLimit` is in tokens. */
export function DataPreview({
  data,
  files,
  lengthLimit,
}: CheckedRows & { lengthLimit?: number | undefined }) {
  const { kind, rows, labels, preview, ownSplit, excluded, language, unusedColumns, questions } = data;
  const warnings = data.warnings.filter((warning) => !questions.some(({ message }) => message === warning));
  const [first] = preview;
  const images = files.find(({ path }) => path === "data/images.bin")?.blob;
  if (first === undefined) return null;
  return (
    <div className={styles.part}>
      <TextTable
        label="First rows"
        titles={TITLES[kind]}
        hasLabels={labels.length > 0}
        rows={preview.map((row) => cellsOf(row, images))}
      />
      <p role="status">
        {counted(rows.training, images ? "image" : "row")} to train on, and{" "}
        {rows.heldOut.toLocaleString("en")} held out to score the model.
        {ownSplit && ` Those are your own ${ownSplit} rows.`}
        {excluded > 0 && ` The condition leaves out ${counted(excluded, "row")}.`}
        {isForeign(language) && ` The text is ${describeLanguage(language)}.`}
        {unusedColumns.length > 0 && ` The model does not see ${quotedList(unusedColumns)}.`}
      </p>
      {!images && <Example parts={exampleOf(first, lengthLimit)} />}
      {labels.length > 0 && (
        <ul className={`row ${styles.labels}`} aria-label="Labels">
          {labels.slice(0, LISTED_LABELS).map(({ label, rows }) => (
            <li key={label}>
              <bdi>{excerpt(label)}</bdi> <span className={styles.count}>{rows.toLocaleString("en")}</span>
            </li>
          ))}
          {labels.length > LISTED_LABELS && (
            <li>and {counted(labels.length - LISTED_LABELS, "more label")}</li>
          )}
        </ul>
      )}
      {warnings.map((warning) => (
        <Notice key={warning} tone="warning">
          {warning}
        </Notice>
      ))}
    </div>
  );
}

function Example({ parts }: { parts: ReturnType<typeof exampleOf> }) {
  return (
    <figure className={example.example} aria-label="Example">
      <figcaption>The first row, as the model will see it</figcaption>
      <dl tabIndex={0}>
        {[...parts.entries()].map(([at, { name, text, isLearned, isCut }]) => (
          <div key={at} data-learned={isLearned} data-cut={isCut}>
            <dt>{isLearned ? `${name}, which the model learns` : name}</dt>
            <dd dir="auto">{text}</dd>
          </div>
        ))}
      </dl>
    </figure>
  );
}

function cellsOf(row: CheckedData["preview"][number], images: Blob | undefined) {
  if ("image" in row) return [<Thumbnail key={row.image} {...row} images={images} />, excerpt(row.label)];
  const texts =
    "messages" in row
      ? row.messages.slice(-2).map(({ content }) => content)
      : [row.text, "label" in row ? row.label : ""];
  return texts.map((text) => excerpt(text.slice(0, 10 * CELL_LENGTH), CELL_LENGTH));
}

function Thumbnail({
  image,
  offset,
  size,
  images,
}: {
  image: string;
  offset: number;
  size: number;
  images: Blob | undefined;
}) {
  const [url, setUrl] = useState<string>();
  useEffect(() => {
    if (images === undefined) return;
    // Browsers detect the real format. A raster type keeps the URL from ever opening as a page.
    const created = URL.createObjectURL(images.slice(offset, offset + size, "image/png"));
    setUrl(created);
    return () => URL.revokeObjectURL(created);
  }, [images, offset, size]);
  return (
    <>
      {/* biome-ignore lint/performance/noImgElement: no server has this picture */}
      <img className={styles.thumbnail} src={url} alt="" />
      {excerpt(image, CELL_LENGTH)}
    </>
  );
}
