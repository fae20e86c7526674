/** Searches the code and the small text files among a task's inputs for access tokens. Data sets are not searched. */

import { tokensInFile } from "@dekuper/project/secrets";
import { decodeText } from "@dekuper/protocol";
import type { InputEntry } from "./layout.ts";

export type FileEntry = Extract<InputEntry, { kind: "file" }>;

const MAX_FILE_BYTES = 64 * 1024;
/** A notebook's plots make it large. */
const MAX_CODE_BYTES = 8 * 2 ** 20;
const CODE_NAME = /\.(ipynb|py|sh|sbatch|slurm|r|[rq]md|jl|[jt]s)$/i;
/** A larger table is data. A cloud's export of a login has two short rows. */
const MAX_TABLE_BYTES = 2 * 1024;
const TABLE_NAME = /\.(csv|tsv|jsonl|ndjson)$/i;
const BINARY_NAME = /\.(jpe?g|png|gif|webp|bmp|tiff?|wav|mp[34]|flac|np[yz]|pth?|pkl|pyc|so|gz|zip)$/i;
/** More files than this with one extension in one folder are a data set. */
const MAX_SIMILAR_FILES = 200;
/** Bounds the time of the search, which begins at the top of each input. */
const MAX_SEARCHED_FILES = 10_000;
const FILES_AT_ONCE = 64;

/** Turns `data/1.txt` into `data/*.txt`. */
const patternOf = (path: string): string => path.replace(/(?<=^|[\\/])[^\\/]*?(\.[^.\\/]*)?$/, "*$1");

function mayHoldToken({ source, file: { size } }: FileEntry): boolean {
  if (CODE_NAME.test(source)) return size > 0 && size <= MAX_CODE_BYTES;
  const most = TABLE_NAME.test(source) ? MAX_TABLE_BYTES : MAX_FILE_BYTES;
  return size > 0 && size <= most && !BINARY_NAME.test(source);
}

/** Returns the tokens of each file that has any, by the file's `source`. */
export async function findTokenFiles(files: readonly FileEntry[]): Promise<Map<string, string[]>> {
  const distinct = new Map(files.filter(mayHoldToken).map((entry) => [entry.source, entry]));
  const searched = [...Map.groupBy(distinct.values(), ({ source }) => patternOf(source)).values()]
    .filter(({ length }) => length <= MAX_SIMILAR_FILES)
    .flat()
    .map((entry) => ({ ...entry, depth: entry.path.split("/").length }))
    .sort((one, other) => one.depth - other.depth)
    .slice(0, MAX_SEARCHED_FILES);
  const found = new Map<string, string[]>();
  for (let at = 0; at < searched.length; at += FILES_AT_ONCE) {
    const batch = searched.slice(at, at + FILES_AT_ONCE);
    // The upload reports a file that cannot be read.
    const texts = await Promise.allSettled(
      batch.map(async ({ file }) => decodeText(await file.read(0, file.size))),
    );
    for (const [index, { source }] of batch.entries()) {
      const text = texts[index];
      // Tokens are ASCII, so dropping NULs reveals them in any wide encoding.
      const tokens = text?.status === "fulfilled" && tokensInFile(text.value.replaceAll("\0", ""));
      if (tokens && tokens.length > 0) found.set(source, tokens);
    }
  }
  return found;
}
