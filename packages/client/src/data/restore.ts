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

/** What a task's workers find when they start. */
export interface Restore {
  /** Seals this data and the task. */
  readonly key: TaskKey;
  /** For CHECKPOINT_DIR, by the site that saved them. */
  readonly checkpoints: readonly SavedTrees[];
  /** For the working folder and /output, by rank. They are sent only if the spec needs `restore`. */
  readonly outputs: SavedTrees;
  /** How far the run had come when it saved this. */
  readonly reached?: Reached | undefined;
  /** Set for a forced snapshot: the good one before it, which the workers get if they fail with this one. */
  readonly fallback?: Pick<Restore, "checkpoints" | "outputs"> | undefined;
}

/** A task that may go on from saved data. */
export interface Restoring {
  readonly restore?: Restore | undefined;
}

/** The saved data for one lease: the names of its bundles, and all their parts. */
export interface LeaseData {
  readonly checkpoint?: Digest | undefined;
  readonly output?: Digest | undefined;
  readonly reached?: Reached | undefined;
  readonly fallback?: Pick<LeaseData, "checkpoint" | "output"> | undefined;
  readonly parts: readonly TreePart[];
}

/** Returns the saved data for the lease with this index in the spec's order. */
export async function leaseDataOf(
  { spec, restore }: Restoring & { readonly spec?: TaskSpec | undefined },
  index: number,
): Promise<LeaseData> {
  if (restore === undefined || spec === undefined) return { parts: [] };
  const { key, checkpoints, outputs, reached } = restore;
  const site = siteOf(spec, index);
  // If the number of providers has changed, any of them may need any checkpoint file.
  const isSameSpread = checkpoints.length === (spec.providers ?? 1);
  // Each worker gets the parts of its own trees before the hire, and those of others with the key.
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
  const { parts: more, ...fallback } = await leaseDataOf(
    { spec, restore: { key, ...restore.fallback } },
    index,
  );
  const names = new Set(parts.map(({ name }) => name));
  return { ...data, fallback, parts: [...parts, ...more.filter(({ name }) => !names.has(name))] };
}

/** A released node takes no more saved files than this, in bytes. */
export const RELEASED_SAVED_BYTES = 2 ** 39;

/** Returns a spec that only nodes which restore files accept, or one that all accept. `savedBytes`: what one provider gets. */
export function withRestore(spec: TaskSpec, isNeeded: boolean, savedBytes = 0): TaskSpec {
  const { needs = [], ...others } = spec;
  const next = [
    ...needs.filter((feature) => feature !== "restore" && feature !== "large-checkpoints"),
    ...(isNeeded ? ["restore"] : []),
    ...(savedBytes > RELEASED_SAVED_BYTES ? ["large-checkpoints"] : []),
  ];
  return next.length > 0 ? { ...others, needs: next } : others;
}

/** Returns the size of the largest checkpoint of any site, in bytes. */
export function checkpointBytesOf({ checkpoints = [] }: Partial<Pick<Restore, "checkpoints">> = {}): number {
  const bytesOf = (trees: SavedTrees) => {
    const sizes = new Map(trees.flatMap((tree) => tree?.parts ?? []).map(({ name, size }) => [name, size]));
    return [...sizes.values()].reduce((sum, size) => sum + size, 0);
  };
  return Math.max(0, ...checkpoints.map(bytesOf));
}

/** Returns what the saved files take of one worker's storage, in bytes. A lower bound: workers share most checkpoint files, and parts leave out holes. */
export function savedBytesOf({
  checkpoints = [],
  outputs = [],
}: Partial<Pick<Restore, "checkpoints" | "outputs">> = {}): number {
  const largest = (trees: SavedTrees) =>
    Math.max(0, ...trees.map((tree) => tree?.parts.reduce((sum, { size }) => sum + size, 0) ?? 0));
  return largest(outputs) + largest(checkpoints.flat());
}

/** Tells whether the node of an offer or a lease puts saved files back where they were written. */
export function restoresFiles({ features }: { readonly features?: readonly string[] | undefined }): boolean {
  return features?.includes("restore") === true;
}
