/** The ways in which a text can be saved, for the tests of each kind of file. */

import { gzipSync } from "node:zlib";

const utf16 = (text: string): Buffer => Buffer.from(text, "utf16le");
const onWindows = (text: string): string => `\ufeff${text.replaceAll("\n", "\r\n")}`;

export const SAVED_BY_EDITORS: Readonly<Record<string, (text: string) => Buffer>> = {
  "UTF-8": (text) => Buffer.from(text),
  "UTF-8 with a byte order mark": (text) => Buffer.from(onWindows(text)),
  "UTF-16": (text) => utf16(onWindows(text)),
  "big-endian UTF-16": (text) => utf16(onWindows(text)).swap16(),
};

interface NotText {
  readonly save: (text: string) => Buffer;
  /** Matches the message about a file whose path ends in `name`. */
  readonly problem: (name: string) => RegExp;
}

const hasNul = (name: string): RegExp => new RegExp(`${name}:1: this line has a NUL byte`);

export const NOT_TEXT: Readonly<Record<string, NotText>> = {
  "Latin-1": {
    save: (text) => Buffer.from(`\n# für\n${text}`, "latin1"),
    problem: (name) => new RegExp(`${name}:2: this line is not text in UTF-8 or UTF-16`),
  },
  "UTF-16 without a byte order mark": { save: utf16, problem: hasNul },
  "UTF-32": {
    save: (text) => Buffer.from(Uint32Array.from(`\ufeff${text}`, (one) => one.charCodeAt(0)).buffer),
    problem: hasNul,
  },
  gzip: { save: (text) => gzipSync(text), problem: hasNul },
};
