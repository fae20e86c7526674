/** Opens an earlier run's result for a task that inherits it: at its providers if they still have it, or else in the user's copy. */

import {
  FolderTree,
  isDekuperError,
  type SourceFile,
  type TaskKey,
  type TreeFile,
  type TreeIndex,
  type TreePart,
} from "@dekuper/protocol";
import { listOutputCopy } from "../../data/output-copy.ts";
import { filesOf, mapTreeEntries, openTree, type SavedEntry, type SavedTree } from "../../data/saved-tree.ts";
import { openResultTrees } from "../../task/sources/run-inputs.ts";
import type { Account } from "../account.ts";
import type { InternalOverview } from "../overview.ts";
import type { MergedLayers, Relocations } from "./merge.ts";

/** The entries to inherit, and where they go. */
export interface ChosenEntries {
  readonly kept: MergedLayers["kept"];
  readonly relocations: Relocations;
}

export interface ResultTrees {
  /** By rank. */
  readonly indexes: readonly (TreeIndex | undefined)[];
  /** The files that were edited or deleted in the user's copy. */
  readonly lost: readonly TreeFile[];
  /** Builds a tree of each worker's chosen entries. Files from the user's copy are encrypted with `ownKey`. */
  seal(
    chosen: ChosenEntries,
    ownKey: TaskKey,
  ): Promise<{ readonly key: TaskKey; readonly tree: SavedTree }[]>;
}

/** Reads only lists of files. Returns undefined if the result is nowhere to be found. */
export async function openResult(
  account: Account,
  run: InternalOverview,
  signal: AbortSignal,
): Promise<ResultTrees | undefined> {
  const remote = await openAtProviders(account, run, signal).catch((error: unknown) => {
    signal.throwIfAborted();
    if (!isDekuperError(error)) throw error;
    return undefined;
  });
  return remote ?? openOwnCopy(account, run, signal);
}

const keeping =
  ({ kept, relocations }: ChosenEntries) =>
  <Entry extends SavedEntry>(entry: Entry): Entry | undefined =>
    kept.has(entry)
      ? { ...entry, path: relocations.get(entry) ?? entry.path, rank: kept.get(entry) }
      : undefined;

async function openAtProviders(
  account: Account,
  run: InternalOverview,
  signal: AbortSignal,
): Promise<ResultTrees | undefined> {
  if (run.isSuperseded) return undefined;
  const { key, trees, round = 1 } = await openResultTrees(account.access(run.consumer), run, signal);
  // A kept machine has only the result of its last run.
  if (key === undefined || round !== Number(run.id.slice(67) || round)) return undefined;
  return {
    indexes: trees.map((tree) => tree?.index),
    lost: [],
    seal: async (entries) => {
      const chosen = await Promise.all(
        trees.map((tree) => tree && mapTreeEntries(key, tree, keeping(entries))),
      );
      return chosen.flatMap((tree) => (tree ? { key, tree } : []));
    },
  };
}

async function openOwnCopy(
  { host }: Account,
  { record }: InternalOverview,
  signal: AbortSignal,
): Promise<ResultTrees | undefined> {
  const copy = record?.isDelivered ? await host.files.outputCopy(record) : undefined;
  const { salt = copy?.salt, workers = 1 } = record?.run?.spec ?? {};
  if (copy === undefined || copy.salt !== salt) return undefined;
  const { indexes, sources } = await listOutputCopy(copy, workers);
  const sealWorker = async (index: TreeIndex, entries: ChosenEntries, key: TaskKey) => {
    const wanted = filesOf(index).filter((file) => entries.kept.has(file));
    // Number the files, because the working folder and /output may have the same path.
    const files = wanted.map((file, at) => ({ ...(sources.get(file) as SourceFile), path: `${at}` }));
    const { root, parts, ends } = await new FolderTree(key, { files }, copy.sealer?.(key)).sealed(signal);
    const built = await openTree(key, root, (name) =>
      (ends.find((part) => part.name === name) as TreePart).seal(),
    );
    const contents = new Map<SavedEntry | undefined, object>(
      built.index.files.map(({ path, parts, size }) => [wanted[Number(path)], { parts, size }]),
    );
    return mapTreeEntries(key, { root, parts, index: { ...index, parts: built.index.parts } }, (entry) => {
      const chosen = keeping(entries)(entry);
      return chosen && { ...chosen, ...contents.get(entry) };
    });
  };
  return {
    indexes,
    lost: indexes.flatMap((index) => (index ? filesOf(index) : [])).filter((file) => !sources.has(file)),
    seal: async (entries, key) => {
      const chosen: (SavedTree | undefined)[] = [];
      for (const index of indexes) chosen.push(index && (await sealWorker(index, entries, key)));
      return chosen.flatMap((tree) => (tree ? { key, tree } : []));
    },
  };
}
