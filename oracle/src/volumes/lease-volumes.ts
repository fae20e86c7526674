import { CACHES, cacheBytesOf, type Digest, type LeaseRef, type VolumeKey } from "@dekuper/protocol";
import type { Clock } from "../chain/clock.ts";
import { leaseName } from "../chain/leases.ts";
import type { ClusterDriver, KeyedTree, VolumeOrder } from "../cluster/driver.ts";
import type { OracleConfig } from "../config/schema.ts";
import type { LeaseJournal, LeaseRecord } from "../journal/leases.ts";
import { SilenceLimit } from "../lease/silence.ts";
import { errorFields, type OracleLog } from "../service/log.ts";
import type { BlobStore } from "../store/blob-store.ts";
import type { Saving, VolumeStore } from "./volume-store.ts";

export interface LeaseVolumesDeps {
  readonly volumes: VolumeStore;
  readonly driver: Pick<ClusterDriver, "snapshot">;
  readonly blobs: BlobStore;
  readonly journal: Pick<LeaseJournal, "find" | "recordVolume" | "parts">;
  readonly clock: Pick<Clock, "now">;
  readonly log: Pick<OracleLog, "warn">;
  readonly settings: OracleConfig["volumes"];
  /** Shortest time between two copies while commands run, in milliseconds. */
  readonly intervalMs: number;
}

/** A pause is at least so many times as long as the copy before it. */
const PAUSE_FACTOR = 10;
const SILENT_MS = 2 * 60_000;
/** How long parts stay before the upkeep has seen their volume, in seconds. */
const HOLD_SECONDS = 900;

const isNamed = ({ folder }: VolumeKey): boolean => /^volume\/\d$/.test(folder);
const isCache = ({ folder }: VolumeKey): boolean => CACHES.some((name) => folder === `cache/${name}`);

/** Fills the volumes of a lease's pods, and copies those of its first worker back. */
export class LeaseVolumes {
  private readonly deps: LeaseVolumesDeps;
  private readonly turns = new Map<string, { dueAt: number; stop?: AbortController; done?: Promise<void> }>();
  /** Parts of caches that were copied while commands ran. Only the last copy counts, and it need not send them again. */
  private readonly early = new Map<string, readonly Digest[]>();

  constructor(deps: LeaseVolumesDeps) {
    this.deps = deps;
  }

  /** Keeps a hired lease's inputs for the next run. Returns their tree, if they have a key of their own. */
  async keepInputs(lease: LeaseRecord): Promise<KeyedTree | undefined> {
    const { inputs: root, volumes = [] } = lease.key ?? {};
    const key = volumes.find(({ folder }) => folder === "inputs");
    if (key === undefined || root === undefined) return undefined;
    await this.keep(lease, key, this.deps.journal.parts.partsOf(lease, key.id), { isAdded: true });
    return { root, to: "", seed: key.seed, salt: key.id };
  }

  /** Returns the folders for the workers of an attempt. Leaves out caches for which the task has no room. */
  open(lease: LeaseRecord): readonly VolumeOrder[] {
    const { volumes, journal } = this.deps;
    const { consumer, envelope, key, volumes: seen = {} } = lease;
    let room = cacheBytesOf(envelope.resources);
    return (key?.volumes ?? []).flatMap((volume) => {
      const { id, seed, folder } = volume;
      if (!isCache(volume) && !(isNamed(volume) && envelope.mounts?.[Number(folder.at(-1))])) return [];
      const { root, bytes = 0, taskId } = volumes.find(consumer, id) ?? {};
      if (isCache(volume) && bytes > room) return [];
      if (isCache(volume)) room -= bytes;
      const moved = taskId === lease.taskId ? undefined : volume.from;
      // A moved volume counts as changed, so that this node gets a copy of its own.
      if (seen[id] === undefined) journal.recordVolume(lease, id, moved?.root ?? root ?? null);
      volumes.keepUntil(consumer, id, this.until() + envelope.duration);
      return { folder, seed, salt: id, from: moved ?? (root && { root, seed, salt: id }) };
    });
  }

  /** Starts a copy in the background, if one is due. */
  consider(lease: LeaseRecord, rank: number | undefined, signal: AbortSignal): void {
    if (lease.volumes === undefined || rank === undefined) return;
    const { clock, intervalMs } = this.deps;
    const began = clock.now();
    const { dueAt = began + intervalMs } = this.turns.get(leaseName(lease)) ?? {};
    if (!this.turns.has(leaseName(lease))) this.turns.set(leaseName(lease), { dueAt });
    if (began < dueAt) return;
    const stop = new AbortController();
    const limit = new SilenceLimit(AbortSignal.any([signal, stop.signal]), SILENT_MS);
    const done = this.copy(lease, rank, limit, false)
      .catch((error: unknown) => void (limit.signal.aborted || this.warn(lease, error)))
      .finally(() => {
        limit.end();
        const pause = Math.max(intervalMs, PAUSE_FACTOR * (clock.now() - began));
        this.turns.set(leaseName(lease), { dueAt: clock.now() + pause });
      });
    this.turns.set(leaseName(lease), { dueAt: Number.POSITIVE_INFINITY, stop, done });
  }

  /** Takes the last copy, after the commands have ended. Throws the driver's errors for a named volume. */
  async save(lease: LeaseRecord, rank: number | undefined, limit: SilenceLimit): Promise<void> {
    await this.turns.get(leaseName(lease))?.done;
    if (rank !== undefined) await this.copy(lease, rank, limit, true);
    await this.stop(lease);
  }

  /** Aborts a current copy, before the pods are deleted or get other files. */
  async stop(lease: LeaseRef): Promise<void> {
    const { stop, done } = this.turns.get(leaseName(lease)) ?? {};
    stop?.abort();
    await done;
    this.turns.delete(leaseName(lease));
    for (const name of this.early.keys())
      if (name.startsWith(`${leaseName(lease)} `)) this.early.delete(name);
  }

  async settled(): Promise<void> {
    await Promise.all([...this.turns.values()].map(({ done }) => done));
  }

  private async copy(lease: LeaseRecord, rank: number, limit: SilenceLimit, isLast: boolean): Promise<void> {
    const { volumes, journal, driver, blobs } = this.deps;
    const { consumer, envelope, key } = lease;
    let room = cacheBytesOf(envelope.resources);
    for (const volume of key?.volumes ?? []) {
      const { id, folder } = volume;
      const before = journal.find(lease)?.volumes?.[id];
      if (before === undefined) continue;
      const name = `${leaseName(lease)} ${id}`;
      const have = [...volumes.partsOf(consumer, id), ...(this.early.get(name) ?? [])];
      const wish = { folder, have, maxBytes: isNamed(volume) ? Number.MAX_SAFE_INTEGER : Math.max(0, room) };
      const taken = await driver
        .snapshot(lease, rank, wish, limit.watchParts(blobs), limit.signal)
        .catch((error: unknown) => {
          if (isNamed(volume) || limit.signal.aborted) throw error;
          this.warn(lease, error);
          return "failed" as const;
        });
      if (taken === "failed") continue;
      const { root, parts = [], size = 0 } = taken ?? {};
      if (isCache(volume)) room -= size;
      if (isCache(volume) && !isLast) this.early.set(name, parts);
      // A run that only reads must not undo what another one has written meanwhile.
      else if ((root ?? null) === before) volumes.keepUntil(consumer, id, this.until());
      else {
        if (isCache(volume) && root === undefined) volumes.remove(consumer, id);
        else await this.keep(lease, volume, parts, { root });
        journal.recordVolume(lease, id, root ?? null);
      }
    }
  }

  private async keep(
    { consumer, taskId }: LeaseRecord,
    volume: VolumeKey,
    names: readonly Digest[],
    how: Pick<Saving, "root" | "isAdded">,
  ): Promise<void> {
    const { volumes, blobs, clock } = this.deps;
    const savedAt = Math.floor(clock.now() / 1000);
    await blobs.retain(names, savedAt + HOLD_SECONDS);
    const { id, label } = volume;
    const times = { savedAt, keptUntil: this.until() };
    volumes.save({
      consumer,
      taskId,
      id,
      label,
      isNamed: isNamed(volume),
      parts: blobs.sizesOf(names),
      ...times,
      ...how,
    });
  }

  private until(): number {
    return Math.floor(this.deps.clock.now() / 1000) + this.deps.settings.keep;
  }

  private warn({ taskId, index }: LeaseRef, error: unknown): void {
    this.deps.log.warn({ taskId, index, error: errorFields(error) }, "volume-not-copied");
  }
}
