/**
 * Tells a script's saves apart within a snapshot, by the names, sizes and dates of its files. These are guesses, so they
 * only lead to advice, and change what is restored only if the user asks for the previous save.
 */

import type { TreeFile } from "@dekuper/protocol";
import { LARGE_FILE_BYTES, lastWriteOf, stateFilesOf } from "@dekuper/protocol";
import { entriesOf, type SavedTrees } from "../../data/saved-tree.ts";

export const SAVED_FOLDERS = ["checkpoint", "output"] as const;
export type SavedFolder = (typeof SAVED_FOLDERS)[number];
/** The trees of one site's workers. */
export type SiteTrees = Readonly<Record<SavedFolder, SavedTrees>>;

export const withoutNumbers = (path: string): string => path.replace(/\d+/g, "#");

export const filesIn = (trees: SavedTrees): TreeFile[] =>
  trees.flatMap((tree) => (tree ? entriesOf(tree.index) : [])).filter((entry) => "size" in entry);

export const stateFilesIn = (trees: SavedTrees): TreeFile[] => stateFilesOf(filesIn(trees));

/** Returns when the script last clearly saved, in Unix milliseconds. The files that it writes at each start do not count. */
export function lastSaveTimeOf({ checkpoint, output }: SiteTrees): number {
  const files = stateFilesIn(output);
  const least = files.reduce((bytes, { size }) => Math.max(bytes, size / 10), LARGE_FILE_BYTES);
  return lastWriteOf([...stateFilesIn(checkpoint), ...files.filter(({ size }) => size >= least)]);
}

/** Tells whether `older` has an earlier version of a state file, as opposed to the same save or none at all. */
export function hasEarlierSave(older: SiteTrees, newest: SiteTrees): boolean {
  const versionOf = ({ path, size, mtime }: TreeFile): string => `${size} ${mtime} ${path}`;
  return SAVED_FOLDERS.some((folder) => {
    const versions = new Set(filesIn(older[folder]).map(versionOf));
    const changed = filesIn(newest[folder]).filter((file) => !versions.has(versionOf(file)));
    const series = new Set(changed.map(({ path }) => withoutNumbers(path)));
    return stateFilesIn(older[folder]).some(({ path }) => series.has(withoutNumbers(path)));
  });
}
