/** Windows writes the names in a ZIP archive in its own code page, and does not say which. */
import type { DekuperError } from "@dekuper/protocol";
import { candidateOf } from "./candidates.ts";
import { encodingError, isLegible } from "./encodings.ts";
import { decoderFor } from "./formats/lines.ts";

/** The default of ZIP, which `TextDecoder` lacks. */
export const WESTERN_NAMES = "cp437";
const CODE_PAGES = [
  "ibm866",
  "gbk",
  "big5",
  "shift_jis",
  "euc-kr",
  "windows-874",
  "windows-1251",
  "windows-1252",
];

export const decodedPath = (rawPath: Uint8Array, encoding: string): string =>
  new TextDecoder(decoderFor(encoding).encoding).decode(rawPath);

/** Shows the folders in each code page that can decode them. In an archive, `path` is in ZIP's default. */
export function folderNamesError(files: readonly { path: string; rawPath: Uint8Array }[]): DekuperError {
  const encodings = [WESTERN_NAMES, ...CODE_PAGES].flatMap((encoding) => {
    const decoder = encoding === WESTERN_NAMES ? undefined : new TextDecoder(encoding);
    const folders = files.map(
      ({ path, rawPath }) => (decoder?.decode(rawPath) ?? path).split(/[/\\]/).at(-2) ?? "",
    );
    return folders.every(isLegible) ? candidateOf(encoding, folders) : [];
  });
  return encodingError(
    "The names of the labels' folders are not in UTF-8.",
    "Choose the encoding in which they are right",
    encodings,
  );
}
