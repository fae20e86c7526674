import { type CheckedData, counted, excerpt, quotedList } from "@dekuper/client/internal";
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

export function dataFields({
  kind,
  format,
  columns,
  unusedColumns,
  rows,
  labels,
  preview,
}: CheckedData): Field[] {
  const roles = Object.entries(columns).map(([role, name = ""]) => `${role}: "${excerpt(name)}"`);
  const counts = labels
    .slice(0, LISTED_LABELS)
    .map(({ label, rows }) => `${excerpt(label)} (${formatCount(rows)})`);
  if (labels.length > LISTED_LABELS)
    counts.push(`and ${counted(labels.length - LISTED_LABELS, "more label")}`);
  return [
    ["data", `${KINDS[kind]} (${format})`],
    ["columns", roles.join(", ") || undefined],
    ["unused", quotedList(unusedColumns) || undefined],
    [
      "rows",
      `${formatCount(rows.training)} to train on, ${formatCount(rows.heldOut)} held out${rows.bad > 0 ? `, ${formatCount(rows.bad)} bad` : ""}`,
    ],
    ["labels", counts.join(", ") || undefined],
    ["preview", preview.slice(0, SHOWN_ROWS).map(describeRow).join("\n") || undefined],
  ];
}
