import { stripVTControlCharacters } from "node:util";

import { eastAsianWidth } from "get-east-asian-width";

const ZERO_WIDTH = /[\p{Mn}\p{Me}\p{Cf}]/u;

/** Counts the terminal columns of a text. Control sequences and accents take none, and East Asian characters take two. */
export function displayWidth(text: string): number {
  let width = 0;
  for (const character of stripVTControlCharacters(text))
    if (!ZERO_WIDTH.test(character)) width += eastAsianWidth(character.codePointAt(0) ?? 0);
  return width;
}

export function padEnd(text: string, width: number): string {
  return text + " ".repeat(Math.max(0, width - displayWidth(text)));
}

export function padStart(text: string, width: number): string {
  return " ".repeat(Math.max(0, width - displayWidth(text))) + text;
}

/** Word-wraps a single line to a width of `room` columns. */
export function wrapLine(text: string, room: number): string[] {
  const lines: string[] = [];
  for (const word of text.split(" ")) {
    const line = lines.at(-1);
    if (line !== undefined && displayWidth(line) + 1 + displayWidth(word) <= room)
      lines[lines.length - 1] = `${line} ${word}`;
    else lines.push(word);
  }
  return lines;
}

/** Splits text at its newlines, and word-wraps each line to `room` columns if a width is given. */
export function wrapText(text: string, room: number | undefined): string[] {
  return text.split("\n").flatMap((line) => wrapLine(line, room || Number.POSITIVE_INFINITY));
}
