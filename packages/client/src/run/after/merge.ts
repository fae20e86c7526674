/**
 * Decides which entries of a chain of runs a task starts with.
 *
 * Each result is a difference from what its run started with, so the newest run that wrote or deleted a path decides. The
 * files of one run's workers are combined, as on a shared disk. Where several wrote the same path, each worker gets its own
 * version back, and any other gets that of the lowest rank.
 */

import { parentsOf } from "@dekuper/project/files";
import type { TreeIndex } from "@dekuper/protocol";
import { PRIVATE_TREE_PREFIX } from "@dekuper/protocol";
import { entriesOf, type SavedEntry } from "../../data/saved-tree.ts";

/** One run's result. */
export interface Layer {
  /** By rank. */
  readonly indexes: readonly (TreeIndex | undefined)[];
  /** The task's inputs that were edited after this run's launch. */
  readonly newerInputs: readonly string[];
}

/** The entries that get another path, or with undefined are left out. */
export type Relocations = ReadonlyMap<SavedEntry, string | undefined>;

export interface MergedLayers {
  /** The entries to inherit, each with the only rank that gets it, if it is not for all. */
  readonly kept: ReadonlyMap<SavedEntry, number | undefined>;
  /** The files that give way to newer inputs. */
  readonly replaced: readonly string[];
  /** The files of which the task has too few workers to get every version. */
  readonly contested: readonly string[];
}

/** Returns an entry's path as a command would name it. */
export const podPathOf = ({ path, work }: SavedEntry): string => (work ? path : `/output/${path}`);

export const isLeaf = (entry: SavedEntry): boolean => "size" in entry || "target" in entry;
export const isDeletion = (entry: SavedEntry): boolean => !isLeaf(entry) && !("mode" in entry);

/** The paths that are decided already. */
export class Claims {
  /** Files, symlinks and deletions, which also decide everything below them. */
  readonly #leaves = new Set<string>();
  readonly #folders = new Set<string>();

  constructor(files: readonly string[] = []) {
    for (const path of files) this.add(path, true);
  }

  add(path: string, isWhole: boolean): void {
    (isWhole ? this.#leaves : this.#folders).add(path);
    for (const parent of parentsOf(path)) this.#folders.add(parent);
  }

  covers(path: string): boolean {
    return this.#leaves.has(path) || parentsOf(path).some((parent) => this.#leaves.has(parent));
  }

  collides(path: string): boolean {
    return this.#folders.has(path) || this.covers(path);
  }
}

/** Merges the results of a chain, oldest first, for a task with this many workers. */
export function mergeLayers(
  layers: readonly Layer[],
  workers: number,
  relocations: Relocations = new Map(),
): MergedLayers {
  const kept = new Map<SavedEntry, number | undefined>();
  const [replaced, contested] = [new Set<string>(), new Set<string>()];
  const later = new Claims();
  for (const { indexes, newerInputs } of layers.toReversed()) {
    const edits = new Claims(newerInputs);
    const firstWriters = new Map<string, number>();
    const decided: (readonly [string, boolean])[] = [];
    for (const [rank, index] of indexes.entries()) {
      const aliases = new Map(index?.podOnly?.aliases?.map(({ alias, path }) => [alias, path]));
      for (const entry of index ? entriesOf(index) : []) {
        if (entry.work && `${entry.path}/`.startsWith(PRIVATE_TREE_PREFIX)) continue;
        const place = relocations.has(entry)
          ? relocations.get(entry)
          : (aliases.get(entry.path) ?? entry.path);
        if (place === undefined) continue;
        const path = podPathOf({ path: place, work: entry.work });
        decided.push([path, isLeaf(entry) || isDeletion(entry)]);
        // Pods delete before they add, so an old deletion still removes the inputs below a folder that is back.
        if (isDeletion(entry) ? !entry.work || later.covers(path) : later.collides(path)) continue;
        if (edits.collides(path)) {
          if (isLeaf(entry)) replaced.add(path);
          continue;
        }
        if (isLeaf(entry) && !firstWriters.has(path)) firstWriters.set(path, rank);
        if (!isLeaf(entry) || firstWriters.get(path) === rank) kept.set(entry, undefined);
        else if (rank < workers) kept.set(entry, rank);
        else if (!("bySetup" in entry)) contested.add(path);
      }
    }
    for (const [path, isWhole] of decided) later.add(path, isWhole);
  }
  return { kept, replaced: [...replaced].sort(), contested: [...contested].sort() };
}
