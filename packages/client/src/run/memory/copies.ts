import { DekuperError, type Digest, type RunStatus } from "@dekuper/protocol";
import type { CheckpointStore, HeldCheckpoint } from "../../data/checkpoint.ts";
import { type MemorySink, memorySink, OUTPUT } from "../../data/sink.ts";
import { mayHoldMetrics } from "../read/metrics.ts";

/** What a page holds of one run's files, in bytes. */
const COPIED_BYTES = 256 * 2 ** 20;

/** A file of a run, by its path below `output/`. */
export interface ListedFile {
  readonly path: string;
  readonly size: number;
}

/** What this tab holds of one run, for another provider. */
export class RunCopies {
  /** False for a run that this tab cannot give to another provider. Then it takes only files with curves. */
  isWanted = true;
  #savedBytes = 0;
  readonly output = listingSink(() => this.fits);
  readonly #stores: CheckpointStore[] = [];

  readonly checkpoints = (site: number): CheckpointStore => {
    this.#stores[site] ??= memoryCheckpoints(() => this.fits);
    return this.#stores[site];
  };

  /** Takes what the providers say that they have saved. */
  measure(sites: readonly (RunStatus | undefined)[]): void {
    const sizes = sites.map((site) => (site?.output?.size ?? 0) + (site?.checkpoint?.size ?? 0));
    this.#savedBytes = sizes.reduce((sum, size) => sum + size, 0);
  }

  /** True while this page holds everything that another provider would need. */
  get fits(): boolean {
    return this.isWanted && this.#savedBytes <= COPIED_BYTES;
  }
}

/** Lists all files of a run. It takes those with curves, and the others while `wantsAll`. */
export function listingSink(wantsAll: () => boolean): MemorySink & { listing(): readonly ListedFile[] } {
  const sink = memorySink();
  const empty = () => ({ listing: [] as ListedFile[], room: COPIED_BYTES, isWhole: true });
  let [shown, next] = [empty(), empty()];
  return {
    ...sink,
    listing: () => shown.listing,
    begin: (salt) => {
      next = empty();
      return sink.begin(salt);
    },
    has: async (file) => {
      const { size = 0 } = file;
      const path = file.path.slice(OUTPUT.length);
      if (file.path.startsWith(OUTPUT)) next.listing.push({ path, size });
      const isTaken = size <= next.room && (wantsAll() || mayHoldMetrics(path));
      next.isWhole &&= isTaken;
      next.room -= isTaken ? size : 0;
      return !isTaken || sink.has(file);
    },
    commit: () => {
      shown = next;
      return sink.commit();
    },
    copy: async () => (shown.isWhole ? sink.copy?.() : undefined),
  };
}

/** Holds one site's newest checkpoint in memory. It takes no more once `fits` is false. */
function memoryCheckpoints(fits: () => boolean): CheckpointStore {
  const parts = new Map<Digest, Uint8Array>();
  let newest: HeldCheckpoint | undefined;
  return {
    size: async (name) => parts.get(name)?.length,
    read: async (name) => parts.get(name) ?? new Uint8Array(),
    save: async (name, bytes) => {
      if (!fits()) throw new DekuperError("WRONG_STATE", "The checkpoint is too large for a page.");
      parts.set(name, bytes);
    },
    retain: async (wanted) => {
      const held = new Set(newest?.parts.map(({ name }) => name));
      for (const name of parts.keys()) if (!wanted.has(name) && !held.has(name)) parts.delete(name);
    },
    commit: async (checkpoint) => {
      newest = checkpoint;
    },
    newest: async () => newest,
  };
}
