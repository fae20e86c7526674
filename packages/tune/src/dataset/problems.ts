/** How the data check reports faults. Only hints name flags, so that the app can show each message as it is. */

import { DekuperError, type Message, shellQuote } from "@dekuper/protocol";

/** The kinds of task that no recipe trains. */
export type Unsupported = "preference-pairs" | "tool-calls" | "several-labels";

export interface BadRow {
  /** The line on which the row begins, or its place in words: an image's path, "row 7", or "row 7 of test.parquet". */
  readonly at: number | string;
  readonly problem: string;
  /** Set if the row is valid data for another kind of task. */
  readonly unsupported?: Unsupported;
  /** How to correct it, where that is not obvious. It has no full stop. */
  readonly advice?: string;
  /** A table's row as the file has it. If its quotes are broken, the whole line is one cell. */
  readonly cells?: readonly string[];
}

export type DataFault =
  | "format"
  | "encoding"
  | "sheet"
  | "header"
  | "columns"
  | "labels"
  | "bad-rows"
  | "too-few-rows"
  | "unsupported";

export const dataError = (fault: DataFault, message: string, hint: Message): DekuperError =>
  new DekuperError("DATA_INVALID", message, { hint, details: { fault } });

export const taggedWordsError = (): DekuperError =>
  new DekuperError("DATA_INVALID", "The data has a tag for each word. Training a tagger is not supported.", {
    details: { fault: "unsupported", task: "tagged-words" },
    hint: "Use a training script of your own, or write each text's tags as an answer for a chat model.",
  });

/** Shortens somebody's text to one line that cannot steer a terminal or reorder its neighbours. */
export function excerpt(text: string, length = 40): string {
  const line = text.replace(/\s+/g, " ").replace(/[\p{Cc}\p{Bidi_Control}]/gu, "?");
  return line.length > length ? `${line.slice(0, length - 1).toWellFormed()}…` : line;
}

export const quoted = (text: string): string => `"${excerpt(text)}"`;

export const quotedList = (texts: readonly string[], most = 12): string =>
  texts.slice(0, most).map(quoted).join(", ") +
  (texts.length > most ? ` and ${texts.length - most} more` : "");

/** Writes a flag whose value comes from the data, so that it is safe to paste. */
export const flag = (name: string, value: string): string =>
  `--${name} ${shellQuote(value.replace(/[\p{Cc}\p{Bidi_Control}]/gu, "?").slice(0, 400))}`;

export const counted = (count: number, noun: string): string =>
  `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;

export const describePlace = (at: BadRow["at"]): string =>
  typeof at === "number" ? `line ${at}` : excerpt(at, 120);

export const describeBadRow = ({ at, problem }: BadRow): string => `${describePlace(at)}: ${problem}`;
