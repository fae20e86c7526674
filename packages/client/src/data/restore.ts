/**
 * The saved data that a resumed, moved or replaced run starts from: checkpoints for CHECKPOINT_DIR, and files for the
 * working folder and /output. This module splits that data into bundles for each lease.
 */

import {
  type Digest,
  type Reached,
  ranksOfSite,
  siteOf,
  type TaskKey,
  type TaskSpec,
  type TreePart,
  workersOfSite,
} from "@dekuper/protocol";
import { bundleOf, type SavedTrees } from "./saved-tree.ts";

/** The saved data that is restored into a task's workers before they start. */
export interface RestoreData {
  /** The key that encrypts both this data and the task. */
  readonly key: TaskKey;
  /** The contents of CHECKPOINT_DIR, indexed by the site that saved them. */
  readonly checkpoints: readonly SavedTrees[];
  /** The contents of the working folder and /output, by rank. */
  readonly outputs: SavedTrees;
  /** The run's progress when it saved this data. */
  readonly reached?: Reached | undefined;
  /** The last good snapshot, if this one was forced and may be incomplete. The workers fall back to it if they fail. */
  readonly fallback?: Pick<RestoreData, "checkpoints" | "outputs"> | undefined;
}

/** A task that may resume from saved data. */
export interface ResumableTask {
  readonly restore?: RestoreData | undefined;
}

/** The saved data for one lease: the digests of its bundles, and all of their chunks. */
export interface LeaseRestoreData {
  readonly checkpoint?: Digest | undefined;
  readonly output?: Digest | undefined;
  readonly reached?: Reached | undefined;
  readonly fallback?: Pick<LeaseRestoreData, "checkpoint" | "output"> | undefined;
  readonly parts: readonly TreePart[];
}

/** Returns the saved data for one lease. `index` is the lease's position in the on-chain order. */
export async function restoreDataForLease(
  { spec, restore }: ResumableTask & { readonly spec?: TaskSpec | undefined },
  index: number,
): Promise<LeaseRestoreData> {
  if (restore === undefined || spec === undefined) return { parts: [] };
  const { key, checkpoints, outputs, reached } = restore;
  const site = siteOf(spec, index);
  // If the number of providers has changed, any of them may need any checkpoint file.
  const isSameSpread = checkpoints.length === (spec.providers ?? 1);
  // A worker receives the chunks of its own trees before the order, and the others' chunks once the node has the task key.
  const placed = (trees: SavedTrees): SavedTrees =>
    trees.map(
      (tree, place) =>
        tree && {
          ...tree,
          parts: tree.parts.map((part) => ({ ...part, rank: place % workersOfSite(spec) })),
        },
    );
  const checkpoint = await bundleOf(
    key,
    placed(isSameSpread ? (checkpoints[site] ?? []) : checkpoints.flat()),
  );
  const output = await bundleOf(key, placed(ranksOfSite(spec, site).map((rank) => outputs[rank])));
  const parts = [...(checkpoint?.parts ?? []), ...(output?.parts ?? [])];
  const data = { checkpoint: checkpoint?.digest, output: output?.digest, reached, parts };
  if (restore.fallback === undefined) return data;
  const { parts: more, ...fallback } = await restoreDataForLease(
    { spec, restore: { key, ...restore.fallback } },
    index,
  );
  const names = new Set(parts.map(({ name }) => name));
  return { ...data, fallback, parts: [...parts, ...more.filter(({ name }) => !names.has(name))] };
}

/**
 * Estimates how many bytes of one worker's storage the saved files need. This is a lower bound, because workers share most
 * checkpoint files, and chunks omit the holes of sparse files.
 */
export function savedBytesOf({
  checkpoints = [],
  outputs = [],
}: Partial<Pick<RestoreData, "checkpoints" | "outputs">> = {}): number {
  const largest = (trees: SavedTrees) =>
    Math.max(0, ...trees.map((tree) => tree?.parts.reduce((sum, { size }) => sum + size, 0) ?? 0));
  return largest(outputs) + largest(checkpoints.flat());
}
