import { DekuperError, isDekuperError, type LeaseRef } from "@dekuper/protocol";
import type { LeaseRecord, StoredBundle } from "../journal/leases.ts";
import type { Health } from "../service/health.ts";
import { errorFields } from "../service/log.ts";
import { type BundleDeps, Bundles, FOLDERS, type Folder } from "./bundles.ts";
import type { Places } from "./places.ts";
import { SilenceLimit } from "./silence.ts";

export interface SnapshotDeps extends BundleDeps {
  readonly health: Pick<Health, "note">;
  /** Shortest time between two snapshots of a folder, milliseconds. */
  readonly intervalMs: number;
}

/** Longest silence while a snapshot is taken, milliseconds. */
const SILENT_MS = 2 * 60_000;
/** Share of the time for snapshots of a folder, unless the pause after one would be longer than `MOST_PAUSE_MS`. */
const SHARE = 1 / 5;
const MOST_PAUSE_MS = 30_000;

/** Number of tries for the last checkpoint. */
const LAST_TRIES = 3;

interface Taking {
  readonly stop: AbortController;
  readonly done: Promise<unknown>;
}

/**
 * Copies /output and CHECKPOINT_DIR from running pods, sealed by the pods' agents, and keeps the newest
 * copies for clients. A lease waits only for the last snapshot.
 */
export class Snapshots {
  private readonly deps: SnapshotDeps;
  private readonly taking = new Map<string, Taking>();
  private readonly dueAt = new Map<string, number>();
  private readonly bundles: Bundles;

  constructor(deps: SnapshotDeps) {
    this.deps = deps;
    this.bundles = new Bundles(deps);
  }

  /** Starts the snapshots that are due, in the background. */
  consider(lease: LeaseRecord, places: Places, signal: AbortSignal): void {
    for (const folder of FOLDERS) this.considerOne(lease, folder, places, signal);
  }

  /** Takes an attempt's last checkpoint, and then the output that belongs to it. Logs failures, and throws only `DISK_FULL`. */
  async save(lease: LeaseRecord, places: Places, signal: AbortSignal, onMoved?: () => void): Promise<void> {
    for (const folder of FOLDERS) {
      const current = this.taking.get(nameOf(lease, folder));
      if (places.includes(undefined)) current?.stop.abort(); // it may wait for the lost worker
      await this.finished(lease, folder, onMoved); // the next one need not send the stored parts again
      const error = await this.tryToTake(lease, folder, places, signal, onMoved);
      if (isDekuperError(error, "DISK_FULL")) throw error; // a restart would replace the only copy
    }
  }

  /** `save` that throws the driver's errors. */
  async takeAll(lease: LeaseRecord, places: Places, limit: SilenceLimit): Promise<void> {
    await this.interrupt(lease);
    for (const folder of FOLDERS) await this.bundles.take(lease, folder, places, limit);
  }

  /** Takes the last checkpoint, after the commands have ended. A checkpoint that cannot be read must not cost the result. */
  async lastCheckpoint(lease: LeaseRecord, places: Places, limit: SilenceLimit): Promise<void> {
    await this.finished(lease, "checkpoint", () => limit.touch());
    for (let tries = 1; ; tries++) {
      try {
        return void (await this.bundles.take(lease, "checkpoint", places, limit));
      } catch (error) {
        limit.signal.throwIfAborted();
        if (isDekuperError(error, "DISK_FULL")) throw error; // the pods keep it until there is room
        this.warn(lease, "checkpoint", error);
        if (tries === LAST_TRIES) return;
      }
    }
  }

  /** Takes the last output, after the commands have ended. Undefined: no worker has written any. Throws the driver's errors. */
  async lastOutput(
    lease: LeaseRecord,
    places: Places,
    limit: SilenceLimit,
  ): Promise<StoredBundle | undefined> {
    await this.finished(lease, "output", () => limit.touch());
    return this.bundles.take(lease, "output", places, limit);
  }

  /** Aborts current snapshots. The next ones continue where they broke off. */
  async interrupt(lease: LeaseRef): Promise<void> {
    for (const folder of FOLDERS) {
      const current = this.taking.get(nameOf(lease, folder));
      current?.stop.abort(new DekuperError("TIMED_OUT", "The attempt is over."));
      await current?.done;
    }
  }

  /** Aborts current snapshots before the pods are deleted or get other files, and deletes what they have left. */
  async stop(lease: LeaseRecord): Promise<void> {
    await this.interrupt(lease);
    for (const folder of FOLDERS) {
      this.dueAt.delete(nameOf(lease, folder));
      await this.bundles.prune(lease, folder);
    }
    this.bundles.forget(lease);
  }

  async settled(): Promise<void> {
    await Promise.all([...this.taking.values()].map(({ done }) => done));
  }

  private considerOne(lease: LeaseRecord, folder: Folder, places: Places, signal: AbortSignal): void {
    const { clock, intervalMs } = this.deps;
    const name = nameOf(lease, folder);
    const now = clock.now();
    const dueAt = this.dueAt.get(name) ?? now + intervalMs;
    this.dueAt.set(name, dueAt);
    if (now < dueAt || this.taking.has(name)) return;
    const stop = new AbortController();
    const either = AbortSignal.any([signal, stop.signal]);
    const done = this.tryToTake(lease, folder, places, either).finally(() => {
      const took = clock.now() - now;
      this.dueAt.set(
        name,
        clock.now() + Math.max(intervalMs, Math.min(MOST_PAUSE_MS, took * (1 / SHARE - 1))),
      );
      this.taking.delete(name);
    });
    this.taking.set(name, { stop, done });
  }

  /** Waits for the snapshot that is being taken, which has a limit of its own. */
  private async finished(lease: LeaseRef, folder: Folder, onWaiting?: () => void): Promise<void> {
    const waiting = setInterval(() => onWaiting?.(), SILENT_MS);
    await this.taking.get(nameOf(lease, folder))?.done;
    clearInterval(waiting);
  }

  /** Returns the error that has ended it. */
  private async tryToTake(
    lease: LeaseRecord,
    folder: Folder,
    places: Places,
    signal: AbortSignal,
    onMoved?: () => void,
  ): Promise<unknown> {
    // An agent sends nothing while it looks for changed inputs, which may take a millisecond for each.
    const limit = new SilenceLimit(signal, SILENT_MS + (lease.envelope.inputFiles ?? 0), onMoved);
    try {
      return void (await this.bundles.take(lease, folder, places, limit));
    } catch (error) {
      this.deps.health.note(error);
      if (!signal.aborted) this.warn(lease, folder, error);
      return error;
    } finally {
      limit.end();
    }
  }

  private warn({ taskId, index }: LeaseRef, folder: Folder, error: unknown): void {
    this.deps.log.warn({ taskId, index, folder, error: errorFields(error) }, "snapshot-not-taken");
  }
}

const nameOf = ({ taskId, index }: LeaseRef, folder: Folder) => `${folder}:${taskId}:${index}`;
