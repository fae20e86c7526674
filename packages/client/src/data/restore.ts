/**
 * The saved data that a resumed, moved or replaced run starts from: checkpoints for CHECKPOINT_DIR, and files for the
 * working folder and /output. This module splits that data into bundles for each lease. It also adds the required node
 * features to the spec, so that a node that cannot restore the data declines the task.
 */

import {
  type Digest,
  hasPrivateWork,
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
  /** The contents of the working folder and /output, by rank. Sent only if the spec requires the `restore` feature. */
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
  const ranks = spec.needs?.includes("restore") ? ranksOfSite(spec, site) : [];
  const output = await bundleOf(key, placed(ranks.map((rank) => outputs[rank])));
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

/** The most saved data that a node without the `large-checkpoints` feature accepts. */
export const LEGACY_MAX_SAVED_BYTES = 2 ** 39;

/**
 * Sets the node features that a spec requires: `restore` if `isNeeded`, and `large-checkpoints` if `savedBytes`, the
 * amount that one provider receives, calls for it. It needs `private-files` if `outputs` have work in the home folder, or
 * could not be read.
 */
export function withRestoreFeatures(
  spec: TaskSpec,
  isNeeded: boolean,
  savedBytes = 0,
  outputs: SavedTrees | "unreadable" = [],
): TaskSpec {
  const mayHavePrivateWork =
    outputs === "unreadable" || outputs.some((tree) => tree && hasPrivateWork(tree.index));
  const { needs = [], ...others } = spec;
  const next = [
    ...needs.filter((feature) => !["restore", "large-checkpoints", "private-files"].includes(feature)),
    ...(isNeeded ? ["restore"] : []),
    ...(isNeeded && mayHavePrivateWork ? ["private-files"] : []),
    ...(savedBytes > LEGACY_MAX_SAVED_BYTES ? ["large-checkpoints"] : []),
  ];
  return next.length > 0 ? { ...others, needs: next } : others;
}

/** Returns the size of the largest checkpoint of any site, in bytes. */
export function checkpointBytesOf({
  checkpoints = [],
}: Partial<Pick<RestoreData, "checkpoints">> = {}): number {
  const bytesOf = (trees: SavedTrees) => {
    const sizes = new Map(trees.flatMap((tree) => tree?.parts ?? []).map(({ name, size }) => [name, size]));
    return [...sizes.values()].reduce((sum, size) => sum + size, 0);
  };
  return Math.max(0, ...checkpoints.map(bytesOf));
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

/** Checks whether the node of an offer or lease can restore saved files to their original locations. */
export function restoresFiles({ features }: { readonly features?: readonly string[] | undefined }): boolean {
  return features?.includes("restore") === true;
}
