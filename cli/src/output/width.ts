import { stripVTControlCharacters } from "node:util";
import stringWidth from "string-width";
import wrapAnsi from "wrap-ansi";

/** Counts the terminal columns of a text. Control sequences and accents take none, and East Asian characters and emoji take two. */
export function displayWidth(text: string): number {
  const plain = stripVTControlCharacters(text);
  // The bundle loads the library at its first call, which takes about 25 ms.
  return /^[ -~]*$/.test(plain) ? plain.length : stringWidth(plain);
}

export function padEnd(text: string, width: number): string {
  return text + " ".repeat(Math.max(0, width - displayWidth(text)));
}

export function padStart(text: string, width: number): string {
  return " ".repeat(Math.max(0, width - displayWidth(text))) + text;
}

/** Word-wraps a single line to a width of `room` columns. Each row keeps the line's indentation, and a line that fits is unchanged. */
export function wrapLine(text: string, room: number): string[] {
  if (room === Number.POSITIVE_INFINITY || displayWidth(text) <= room) return [text];
  const indent = /^ */.exec(text)?.[0] ?? "";
  return wrapAnsi(text, room - indent.length)
    .split("\n")
    .map((row) => indent + row);
}

/** Splits text at its newlines, and word-wraps each line to `room` columns if a width is given. */
export function wrapText(text: string, room: number | undefined): string[] {
  return text.split("\n").flatMap((line) => wrapLine(line, room || Number.POSITIVE_INFINITY));
}
