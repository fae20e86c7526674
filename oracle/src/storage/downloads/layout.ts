/** Decides which worker gets which file of a remote input, and which files share a chunk. */

import { balanceShares, MAX_PART_BYTES } from "@dekuper/protocol";
import { PermanentDownloadError } from "./failures.ts";
import type { RemoteFile } from "./listing.ts";

/** Files of at least this size get their own chunks. Smaller files are packed into shared chunks. */
const LARGE_FILE_BYTES = 2 ** 20;
/** Bounds the size of a message to the store. */
const MAX_BATCH_FILES = 1_000;

/** A file with its position in the listing. `rank` is the only worker that gets it, if the input is split. */
export type PlacedFile = RemoteFile & { readonly index: number; readonly rank?: number | undefined };

/** The number of workers among which an input is split, and the ranks of those at this node. */
export interface InputShares {
  readonly count: number;
  readonly ranks: readonly number[];
}

/**
 * Returns the files that this node's workers get, and the folders of the other files. Every worker gets all folders,
 * because many data loaders derive class labels from them.
 */
export function placeFiles(
  listed: readonly RemoteFile[],
  shares?: InputShares,
): { files: PlacedFile[]; folders: string[] } {
  const all = listed.map((file, index) => ({ ...file, index }));
  if (shares === undefined) return { files: all, folders: [] };
  if (all.length < shares.count)
    throw new PermanentDownloadError(
      `\`split\` needs a file for each of the ${shares.count} workers, but the input has ${all.length}`,
    );
  const own = new Set(shares.ranks);
  const files: PlacedFile[] = [];
  const folders = new Set<string>();
  for (const [file, rank] of balanceShares(all, shares.count)) {
    if (own.has(rank)) files.push({ ...file, rank });
    else if (file.path.includes("/")) folders.add(file.path.slice(0, file.path.lastIndexOf("/")));
  }
  return { files: files.sort((one, other) => one.index - other.index), folders: [...folders].sort() };
}

/** Returns how many bytes the worker with the most gets. */
export function largestShareOf(files: readonly Pick<PlacedFile, "rank" | "size">[]): number {
  return Math.max(0, ...Array.from(Map.groupBy(files, ({ rank }) => rank).values(), totalSizeOf));
}

export const totalSizeOf = (files: readonly Pick<PlacedFile, "size">[]): number =>
  files.reduce((sum, { size = 0 }) => sum + size, 0);

/** Yields each large file alone, and small files of one worker in groups that fit into a chunk. */
export function* batchesOf(files: Iterable<PlacedFile>): Generator<PlacedFile[], undefined> {
  const open = new Map<number | undefined, { readonly files: PlacedFile[]; bytes: number }>();
  for (const file of files) {
    const { rank, size = LARGE_FILE_BYTES } = file;
    const batch = open.get(rank);
    if (size >= LARGE_FILE_BYTES) yield [file];
    else if (batch && batch.bytes + size <= MAX_PART_BYTES && batch.files.length < MAX_BATCH_FILES) {
      batch.files.push(file);
      batch.bytes += size;
    } else {
      if (batch) yield batch.files;
      open.set(rank, { files: [file], bytes: size });
    }
  }
  for (const batch of open.values()) yield batch.files;
}
