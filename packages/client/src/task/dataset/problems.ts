/** How the data check reports faults. Only hints name flags, so that the app can show each message as it is. */
import { DekuperError } from "@dekuper/protocol";
import type { Message } from "@dekuper/protocol/internal";

export interface BadRow {
  /** The line on which the row begins, or an image's path. */
  readonly at: number | string;
  readonly problem: string;
}

export type DataFault = "format" | "encoding" | "columns" | "labels" | "bad-rows" | "too-few-rows";

export const dataError = (fault: DataFault, message: string, hint: Message): DekuperError =>
  new DekuperError("DATA_INVALID", message, { hint, details: { fault } });

/** Shortens somebody's text to one line that cannot steer a terminal or reorder its neighbours. */
export function excerpt(text: string, length = 40): string {
  const line = text.replace(/\s+/g, " ").replace(/[\p{Cc}\p{Bidi_Control}]/gu, "?");
  return line.length > length ? `${line.slice(0, length - 1).toWellFormed()}…` : line;
}

export const quoted = (text: string): string => `"${excerpt(text)}"`;

export const quotedList = (texts: readonly string[], most = 12): string =>
  texts.slice(0, most).map(quoted).join(", ") +
  (texts.length > most ? ` and ${texts.length - most} more` : "");

export const counted = (count: number, noun: string): string =>
  `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;

export const describeBadRow = ({ at, problem }: BadRow): string =>
  `${typeof at === "number" ? `line ${at}` : excerpt(at, 120)}: ${problem}`;
