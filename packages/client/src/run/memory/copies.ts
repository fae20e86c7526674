import { DekuperError, type Digest, type RunStatus } from "@dekuper/protocol";
import type { CheckpointStore, StoredCheckpoint } from "../../data/checkpoint.ts";
import { type MemorySink, memorySink, OUTPUT_PREFIX } from "../../data/sink.ts";
import { mayHoldMetrics } from "../read/metrics.ts";

/** The maximum size of one run's files that a page keeps in memory. */
const MAX_COPY_BYTES = 256 * 2 ** 20;

/** An output file of a run. Its path is relative to `output/`. */
export interface ListedFile {
  readonly path: string;
  readonly size: number;
}

/** This tab's copies of a run's output and checkpoints, kept so that the run can continue at another provider. */
export class RunCopies {
  /** False if this tab cannot hand the run to another provider. Only metrics files are copied then. */
  isWanted = true;
  #savedBytes = 0;
  readonly output = listingSink(() => this.fits);
  readonly #stores: CheckpointStore[] = [];

  readonly checkpoints = (site: number): CheckpointStore => {
    this.#stores[site] ??= memoryCheckpoints(() => this.fits);
    return this.#stores[site];
  };

  /** Records the total size of the snapshots that the providers report. */
  measure(sites: readonly (RunStatus | undefined)[]): void {
    const sizes = sites.map((site) => (site?.output?.size ?? 0) + (site?.checkpoint?.size ?? 0));
    this.#savedBytes = sizes.reduce((sum, size) => sum + size, 0);
  }

  /** True while this page holds everything that another provider would need. */
  get fits(): boolean {
    return this.isWanted && this.#savedBytes <= MAX_COPY_BYTES;
  }
}

/** Returns a sink that lists all of a run's files. It stores metrics files, and other files only while `wantsAll` is true. */
export function listingSink(wantsAll: () => boolean): MemorySink & { listing(): readonly ListedFile[] } {
  const sink = memorySink();
  const empty = () => ({ listing: [] as ListedFile[], room: MAX_COPY_BYTES, isWhole: true });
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
      const path = file.path.slice(OUTPUT_PREFIX.length);
      if (file.path.startsWith(OUTPUT_PREFIX)) next.listing.push({ path, size });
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

/** Holds one site's newest checkpoint in memory. It rejects further chunks once `fits` returns false. */
function memoryCheckpoints(fits: () => boolean): CheckpointStore {
  const parts = new Map<Digest, Uint8Array>();
  let newest: StoredCheckpoint | undefined;
  return {
    size: async (name) => parts.get(name)?.length,
    read: async (name) => parts.get(name) ?? new Uint8Array(),
    save: async (name, bytes) => {
      if (!fits())
        throw new DekuperError("WRONG_STATE", "The checkpoint is too large for a page.", {
          details: { isHostLimit: true },
          hint: "A lost provider would cost all work. To protect it, stop the run and resume it as a managed run.",
        });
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
