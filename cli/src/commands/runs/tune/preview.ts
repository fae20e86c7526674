import {
  type CheckedData,
  counted,
  describeLanguage,
  exampleOf,
  excerpt,
  isForeign,
  quotedList,
} from "@dekuper/tune/data";
import { formatCount } from "../../../output/format.ts";
import type { Field } from "../../../output/table.ts";
import { displayWidth } from "../../../output/width.ts";

const KINDS = {
  chat: "conversations",
  text: "plain text",
  "labelled-text": "labelled text",
  "labelled-images": "labelled images",
} as const;
const LISTED_LABELS = 8;
const SHOWN_ROWS = 3;
const ROW_WIDTH = 66;

/** Makes any text one harmless line of at most `width` columns. */
export function fitted(text: string, width: number): string {
  let length = width;
  while (displayWidth(excerpt(text, length)) > width) length--;
  return excerpt(text, length);
}

function describeRow(row: CheckedData["preview"][number]): string {
  const [input = "", output] =
    "messages" in row
      ? row.messages.slice(-2).map(({ content }) => content)
      : ["text" in row ? row.text : row.image, "label" in row ? row.label : undefined];
  const end = output === undefined ? "" : ` → ${fitted(output, ROW_WIDTH / 2)}`;
  return fitted(input, ROW_WIDTH - displayWidth(end)) + end;
}

/** Shows a first row, and one that is cut if there is any. A text of several lines begins below its name. */
export function exampleField({ preview }: CheckedData, maxLength?: number): Field {
  const examples = preview.map((row) => exampleOf(row, maxLength));
  const lines = (examples.find((parts) => parts.some(({ isCut }) => isCut)) ?? examples[0])?.map(
    ({ name, text, isLearned }) =>
      `[${name}${isLearned ? ", learned" : ""}]${text.includes("\n") ? "\n" : " "}${text}`,
  );
  return ["example", lines?.join("\n")];
}

function describeRows({ rows, ownSplit, excluded, overlap }: CheckedData): string {
  return [
    `${formatCount(rows.training)} to train on`,
    `${formatCount(rows.heldOut)} held out${ownSplit ? ` (your ${ownSplit} rows)` : ""}`,
    overlap > 0 ? `${formatCount(overlap)} left out as copies of those` : [],
    excluded > 0 ? `${formatCount(excluded)} left out by --where` : [],
    rows.bad > 0 ? `${formatCount(rows.bad)} bad` : [],
  ]
    .flat()
    .join(", ");
}

export function dataFields(data: CheckedData): Field[] {
  const { kind, format, columns, splitColumn, unusedColumns, language, labels, preview } = data;
  const roles = Object.entries({ ...columns, split: splitColumn }).flatMap(([role, name]) =>
    name === undefined ? [] : `${role}: "${excerpt(name, 120)}"`,
  );
  const counts = labels
    .slice(0, LISTED_LABELS)
    .map(({ label, rows }) => `${excerpt(label)} (${formatCount(rows)})`);
  const total = labels.reduce((sum, { rows }) => sum + rows, 0);
  if (labels.length > LISTED_LABELS)
    counts.push(`and ${counted(labels.length - LISTED_LABELS, "more label")}`);
  return [
    ["data", `${KINDS[kind]}${isForeign(language) ? ` ${describeLanguage(language)}` : ""} (${format})`],
    ["columns", roles.join(", ") || undefined],
    ["unused", quotedList(unusedColumns) || undefined],
    ["rows", describeRows(data)],
    ["labels", counts.length > 0 ? `of all ${counted(total, "row")}: ${counts.join(", ")}` : undefined],
    ["preview", preview.slice(0, SHOWN_ROWS).map(describeRow).join("\n") || undefined],
  ];
}
