import {
  type CheckpointStore,
  type HeldCheckpoint,
  type MemorySink,
  memorySink,
  OUTPUT,
} from "@dekuper/client";
import { DekuperError, type Digest } from "@dekuper/protocol";
import { hasFigures } from "./figures.ts";

/** What a page holds of one run's files, in bytes. */
export const COPIED_BYTES = 256 * 2 ** 20;

/** A file of a run, by its path below `output/`. */
export interface ListedFile {
  readonly path: string;
  readonly size: number;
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
      const isTaken = size <= next.room && (wantsAll() || hasFigures(path));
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
export function memoryCheckpoints(fits: () => boolean): CheckpointStore {
  const parts = new Map<Digest, Uint8Array>();
  let newest: HeldCheckpoint | undefined;
  return {
    size: async (name) => {
      if (!fits()) throw new DekuperError("WRONG_STATE", "The checkpoint is too large for a page.");
      return parts.get(name)?.length;
    },
    read: async (name) => parts.get(name) ?? new Uint8Array(),
    save: async (name, bytes) => void parts.set(name, bytes),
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
