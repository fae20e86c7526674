/** Decides which file wins when a changed input has the same path as a saved entry of the working folder. */

import { parentsOf } from "@dekuper/project/files";
import type { SourceFile, TaskKey } from "@dekuper/protocol";
import { entriesOf, mapTreeEntries, type SavedEntry, type SavedTrees } from "../../data/saved-tree.ts";

export interface InputChanges {
  /** The inputs that are new or have changed since the earlier run. */
  readonly paths: readonly string[];
  /** The task's local inputs. `mtime` is 0 for an input without a date, such as bytes passed in by a program. */
  readonly files: readonly Pick<SourceFile, "path" | "mtime">[];
  /** When the earlier run was launched, in Unix milliseconds. */
  readonly launchedAt: number;
}

export interface ResolvedConflicts {
  /** The saved trees, without the entries that inputs replace. */
  readonly outputs: SavedTrees;
  /** The changed inputs that the command will see. */
  readonly changedInputs: readonly string[];
  /** The saved files and symlinks that changed inputs replace. */
  readonly replacedFiles: readonly string[];
  /** The changed inputs that lose to saved entries, because they are older than the run. */
  readonly olderInputs: readonly string[];
}

export async function resolveConflicts(
  key: TaskKey,
  trees: SavedTrees,
  { paths, files, launchedAt }: InputChanges,
): Promise<ResolvedConflicts> {
  const saved = trees.flatMap((tree) => (tree ? entriesOf(tree.index) : [])).filter(({ work }) => work);
  const savedFiles = [...new Set(saved.filter(isFileOrSymlink).map(({ path }) => path))];
  const old = new Set(files.filter(({ mtime }) => mtime > 0 && mtime <= launchedAt).map(({ path }) => path));
  const hitsSavedFile = collisionsWith(savedFiles);
  const givesWay = (path: string): boolean => old.has(path) && hitsSavedFile(path);
  const changedInputs = paths.filter((path) => !givesWay(path));
  const hitsInput = collisionsWith(changedInputs);
  const unlessReplaced = <Entry extends SavedEntry>(entry: Entry): Entry | undefined =>
    entry.work && hitsInput(entry.path, "mode" in entry && !isFileOrSymlink(entry)) ? undefined : entry;
  return {
    outputs: await Promise.all(trees.map((tree) => tree && mapTreeEntries(key, tree, unlessReplaced))),
    changedInputs,
    replacedFiles: savedFiles.filter((path) => hitsInput(path)).sort(),
    olderInputs: paths.filter(givesWay),
  };
}

const isFileOrSymlink = (entry: SavedEntry): boolean => "size" in entry || "target" in entry;

/** Returns a function that checks whether a path collides with any of these files. */
function collisionsWith(paths: readonly string[]): (path: string, isFolder?: boolean) => boolean {
  const [files, folders] = [new Set(paths), new Set(paths.flatMap(parentsOf))];
  return (path, isFolder = false) =>
    [path, ...parentsOf(path)].some((one) => files.has(one)) || (!isFolder && folders.has(path));
}
