/**
 * Turns the files that people edit into text. They are in UTF-8, or in UTF-16 with a byte order mark, as Windows saves it.
 * The mark is dropped here, so no parser has to expect one.
 */

import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";
import type { ErrorCode } from "./error-catalogue.ts";
import { DekuperError } from "./errors.ts";

const decode = (bytes: Uint8Array, fatal: boolean): string =>
  new TextDecoder(getBOMEncoding(bytes) ?? "utf-8", { fatal }).decode(bytes);

/** Control characters apart from tabs and line ends, and the marks that reorder the text after them. */
const CONTROL_CHARACTER = /(?![\t\n]|\r\n)[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;

/** Replaces each character that could steer a terminal, or make a text read as another. */
export const withoutControls = (text: string, replace = (_character: string): string => "?"): string =>
  text.replace(CONTROL_CHARACTER, replace);

/** Decodes a file that is only searched, such as a script. It never throws: invalid bytes become U+FFFD. */
export const decodeText = (bytes: Uint8Array): string => decode(bytes, false);

/** Decodes a file whose content is used. If it is not text, it throws `code` with the file's `name`, the line and the cause. */
export function decodeFile(bytes: Uint8Array, name: string, code: ErrorCode): string {
  const text = decodeText(bytes);
  const notText = (at: number, cause: string): DekuperError => {
    const line = text.slice(0, at).split(/\r\n?|\n/).length;
    return new DekuperError(code, `${name}:${line}: ${cause}.`, {
      details: { line },
      hint: "Save the file with the encoding UTF-8.",
    });
  };
  if (text.includes("\0"))
    throw notText(
      text.indexOf("\0"),
      "this line has a NUL byte, so the file is binary, UTF-32, or UTF-16 without a byte order mark",
    );
  try {
    return decode(bytes, true);
  } catch {
    throw notText(text.indexOf("\ufffd"), "this line is not text in UTF-8 or UTF-16");
  }
}
