import { opendir } from "node:fs/promises";
import { join } from "node:path";
import { pathProblem } from "@dekuper/protocol";
import { EMPTY_LEVELS, emptyFoldersOf, type FolderListing } from "../../task/inputs/empty-folders.ts";
import type { LeftOut } from "./walk.ts";

/** Entries to read of one folder, which may have millions, and of all that lie in an ignored one. */
const MOST_ENTRIES = 1_024;
const MOST_BELOW = 16_384;

/** Returns the empty folders that stand for an ignored entry, by their paths below /input. A link is not searched. */
export function emptyFoldersOn({ path, absolute, isLink }: LeftOut): Promise<string[]> {
  let read = 0;
  const list = async (inner: string): Promise<FolderListing | undefined> => {
    if (read > MOST_BELOW || pathProblem(inner) !== undefined) return undefined;
    const entries = await firstEntries(join(absolute, inner.slice(path.length))).catch(() => undefined);
    read += entries?.length ?? 0;
    return entries;
  };
  return emptyFoldersOf(path, list, isLink ? 1 : EMPTY_LEVELS);
}

async function firstEntries(folder: string): Promise<FolderListing> {
  const entries: FolderListing[number][] = [];
  for await (const entry of await opendir(folder, { bufferSize: MOST_ENTRIES }))
    if (entries.push({ name: entry.name, isFolder: entry.isDirectory() }) === MOST_ENTRIES) break;
  return entries;
}
