import { DekuperError, type Digest, isTableFile, mayHoldMetrics, type RunStatus } from "@dekuper/protocol";
import type { CheckpointStore, StoredCheckpoint } from "../../data/checkpoint.ts";
import { type MemorySink, memorySink, OUTPUT_PREFIX, type ResultSink } from "../../data/sink.ts";
import { backedUpCheckpoints } from "../backup/checkpoints.ts";
import { backedUpOutput } from "../backup/output.ts";
import type { Backup } from "../backup/storage.ts";

/** The maximum size of one run's files that a page keeps in memory. A backup on disk is limited only by the quota. */
export const MAX_COPY_BYTES = 256 * 2 ** 20;

/** The room for CSV files that are copied only because they may hold curves. Each may take half of what is left of it. */
const MAX_TABLE_BYTES = 128 * 2 ** 20;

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
  readonly output: ListingSink;
  readonly #stores: CheckpointStore[] = [];
  readonly #backup: Backup | undefined;

  /** Without a backup, the copies are in memory. */
  constructor(backup?: Backup) {
    this.#backup = backup;
    const fits = (): boolean => this.fits;
    this.output = backup ? withBackup(backedUpOutput(backup), fits) : listingSink(fits);
  }

  readonly checkpoints = (site: number): CheckpointStore => {
    this.#stores[site] ??= limitedCheckpoints(
      this.#backup ? backedUpCheckpoints(this.#backup.storage, site) : memoryCheckpoints(),
      () => this.fits,
    );
    return this.#stores[site];
  };

  /** Records the total size of the snapshots that the providers report. */
  measure(sites: readonly (RunStatus | undefined)[]): void {
    const sizes = sites.map((site) => (site?.output?.size ?? 0) + (site?.checkpoint?.size ?? 0));
    this.#savedBytes = sizes.reduce((sum, size) => sum + size, 0);
  }

  /** True while this page holds everything that another provider would need. */
  get fits(): boolean {
    return this.isWanted && (this.#backup !== undefined || this.#savedBytes <= MAX_COPY_BYTES);
  }
}

type ListingSink = MemorySink & { listing(): readonly ListedFile[] };

/** Returns a sink that lists all of a run's files. It stores metrics files, and other files only while `wantsAll` is true. */
export function listingSink(wantsAll: () => boolean): ListingSink {
  const sink = memorySink();
  const empty = () => ({
    listing: [] as ListedFile[],
    room: MAX_COPY_BYTES,
    tableRoom: MAX_TABLE_BYTES,
    isWhole: true,
  });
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
      // A data set must not crowd out the smaller files that do hold the curves.
      const mayBeData = !wantsAll() && isTableFile(path) && !path.endsWith("metrics.csv");
      const isTaken =
        size <= Math.min(next.room, mayBeData ? next.tableRoom / 2 : size) &&
        (wantsAll() || mayHoldMetrics(path));
      next.tableRoom -= isTaken && mayBeData ? size : 0;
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

/** Returns a sink with the listing and the metrics files in memory, which also gives each wanted version to `backup`. */
function withBackup(backup: ResultSink, isWanted: () => boolean): ListingSink {
  const listing = listingSink(() => false);
  let sinks: readonly ResultSink[] = [];
  const lacking = new Map<string, readonly ResultSink[]>();
  const inTurn = async <Item>(items: readonly Item[], act: (item: Item) => Promise<void>): Promise<void> => {
    for (const item of items) await act(item);
  };
  return {
    ...listing,
    begin: (salt) => {
      sinks = isWanted() ? [backup, listing] : [listing];
      lacking.clear();
      return inTurn(sinks, (sink) => sink.begin(salt));
    },
    has: async (file) => {
      const held = await Promise.all(sinks.map((sink) => sink.has(file)));
      const without = sinks.filter((_, at) => !held[at]);
      lacking.set(file.path, without);
      return without.length === 0;
    },
    file: async (file) => {
      const opened = await Promise.all((lacking.get(file.path) ?? sinks).map((sink) => sink.file(file)));
      if (opened.length === 1 && opened[0]) return opened[0];
      return {
        write: (bytes) => inTurn(opened, (to) => to.write(bytes)),
        close: () => inTurn(opened, (to) => to.close()),
        abort: () => inTurn(opened, (to) => to.abort()),
      };
    },
    commit: () => inTurn(sinks, (sink) => sink.commit()),
    copy: async () => backup.copy?.(),
    abort: () => inTurn(sinks, (sink) => sink.abort()),
  };
}

/** Rejects further chunks once `fits` returns false. */
function limitedCheckpoints(store: CheckpointStore, fits: () => boolean): CheckpointStore {
  return {
    ...store,
    save: async (name, bytes) => {
      if (!fits())
        throw new DekuperError("WRONG_STATE", "The checkpoint is too large for a page.", {
          details: { isHostLimit: true },
          hint: "A lost provider would cost all work. To protect it, stop the run and resume it as a managed run.",
        });
      await store.save(name, bytes);
    },
  };
}

/** Holds one site's newest checkpoint in memory. */
function memoryCheckpoints(): CheckpointStore {
  const parts = new Map<Digest, Uint8Array>();
  let newest: StoredCheckpoint | undefined;
  return {
    size: async (name) => parts.get(name)?.length,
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
