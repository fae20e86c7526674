import { CACHES, cacheBytesOf, type LeaseRef, type VolumeKey } from "@dekuper/protocol";
import type { Clock } from "../chain/clock.ts";
import { leaseName } from "../chain/leases.ts";
import type { ClusterDriver, KeyedTree, VolumeOrder } from "../cluster/driver.ts";
import type { OracleConfig } from "../config/schema.ts";
import type { LeaseJournal, LeaseRecord } from "../journal/leases.ts";
import type { CopyProgress } from "../lease/copy-progress.ts";
import { SilenceLimit } from "../lease/silence.ts";
import { errorFields, type OracleLog } from "../service/log.ts";
import type { BlobStore } from "../store/blob-store.ts";
import { givenTo, keptInputsOf, treesOfVolume } from "../store/pins.ts";
import type { Saving, VolumeStore } from "./volume-store.ts";

export interface LeaseVolumesDeps {
  readonly volumes: VolumeStore;
  readonly driver: Pick<ClusterDriver, "snapshot">;
  readonly blobs: BlobStore;
  readonly journal: Pick<LeaseJournal, "find" | "live" | "recordVolume">;
  readonly progress: Pick<CopyProgress, "note">;
  readonly clock: Pick<Clock, "now">;
  readonly log: Pick<OracleLog, "warn">;
  readonly settings: OracleConfig["volumes"];
  /** Shortest time between two copies while commands run, in milliseconds. */
  readonly intervalMs: number;
}

/** A pause is at least so many times as long as the copy before it. */
const PAUSE_FACTOR = 10;
const SILENT_MS = 2 * 60_000;

const isNamed = ({ folder }: VolumeKey): boolean => /^volume\/\d$/.test(folder);
const isCache = ({ folder }: VolumeKey): boolean => CACHES.some((name) => folder === `cache/${name}`);

/** Fills the volumes of a lease's pods, and copies those of its first worker back. */
export class LeaseVolumes {
  private readonly deps: LeaseVolumesDeps;
  private readonly turns = new Map<string, { dueAt: number; stop?: AbortController; done?: Promise<void> }>();

  constructor(deps: LeaseVolumesDeps) {
    this.deps = deps;
  }

  /** Keeps a hired lease's inputs for the next run. Returns their tree, if they have a key of their own. */
  async keepInputs(lease: LeaseRecord): Promise<KeyedTree | undefined> {
    const { inputs: root, volumes = [] } = lease.key ?? {};
    const key = volumes.find(({ folder }) => folder === "inputs");
    if (key === undefined || root === undefined) return undefined;
    const { blobs, clock } = this.deps;
    const trees = treesOfVolume({ consumer: lease.consumer, id: key.id, isNamed: false });
    await blobs.add(`${trees}day-${Math.floor(clock.now() / 86_400_000)}`, [], [keptInputsOf(lease)]);
    this.keep(lease, key, { bytes: await blobs.bytesOf([trees]) });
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
  }

  async settled(): Promise<void> {
    await Promise.all([...this.turns.values()].map(({ done }) => done));
  }

  private async copy(lease: LeaseRecord, rank: number, limit: SilenceLimit, isLast: boolean): Promise<void> {
    const { volumes, journal, driver, blobs, progress } = this.deps;
    const { consumer, envelope, key } = lease;
    let room = cacheBytesOf(envelope.resources);
    for (const volume of key?.volumes ?? []) {
      const { id, folder } = volume;
      const before = journal.find(lease)?.volumes?.[id];
      if (before === undefined) continue;
      const trees = treesOfVolume({ consumer, id, isNamed: isNamed(volume) });
      const arriving = `${trees}0x${lease.taskId.slice(2, 34)}.${lease.index}`;
      const store = blobs.forPods({
        ...{ known: [trees, ...(volume.from ? [givenTo(lease)] : [])], arriving, trees },
        onMoved: (parts) => {
          limit.touch();
          progress.note(lease, parts);
        },
      });
      const wish = { folder, maxBytes: isNamed(volume) ? Number.MAX_SAFE_INTEGER : Math.max(0, room) };
      const taken = await driver.snapshot(lease, rank, wish, store, limit.signal).catch((error: unknown) => {
        if (isNamed(volume) || limit.signal.aborted) throw error;
        this.warn(lease, error);
        return "failed" as const;
      });
      if (taken === "failed") continue;
      const { root, parts = [], size = 0 } = taken ?? {};
      if (isCache(volume)) room -= size;
      if (root !== undefined) await blobs.add(trees + root, parts);
      // Only the last copy of a cache counts. It need not send again what came before.
      if (isCache(volume) && !isLast) continue;
      const { root: former } = volumes.find(consumer, id) ?? {};
      // A run that only reads must not undo what another one has written meanwhile.
      if ((root ?? null) === before) volumes.keepUntil(consumer, id, this.until());
      else {
        await blobs.sync(trees);
        if (isCache(volume) && root === undefined) volumes.remove(consumer, id);
        else this.keep(lease, volume, { root, bytes: size });
        journal.recordVolume(lease, id, root ?? null);
      }
      const needed = [
        volumes.find(consumer, id)?.root,
        ...journal.live().map((other) => other.volumes?.[id]),
      ];
      await blobs.drop([
        arriving,
        ...[former, before].flatMap((one) => (one && !needed.includes(one) ? trees + one : [])),
      ]);
    }
  }

  private keep(
    { consumer, taskId }: LeaseRecord,
    volume: VolumeKey,
    state: Pick<Saving, "root" | "bytes">,
  ): void {
    const { id, label } = volume;
    const times = { savedAt: Math.floor(this.deps.clock.now() / 1000), keptUntil: this.until() };
    this.deps.volumes.save({ consumer, taskId, id, label, isNamed: isNamed(volume), ...times, ...state });
  }

  private until(): number {
    return Math.floor(this.deps.clock.now() / 1000) + this.deps.settings.keep;
  }

  private warn({ taskId, index }: LeaseRef, error: unknown): void {
    this.deps.log.warn({ taskId, index, error: errorFields(error) }, "volume-not-copied");
  }
}
