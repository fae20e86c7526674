/**
 * Moves volumes and caches between the node's disk and a lease's pods. All workers start with the same contents, but only
 * the first worker's changes are copied back: periodically, and once more after the commands exit. A failed final copy of
 * a named volume is an error, whereas caches are best effort. See docs/internals/data.md.
 */

import {
  cacheBytesOf,
  DekuperError,
  type Digest,
  ENVIRONMENT_CACHE,
  type LeaseRef,
  PROJECT_CACHES,
  stampOf,
  type VolumeKey,
} from "@dekuper/protocol";
import type { Clock } from "../base/clock.ts";
import { leaseName } from "../base/lease-name.ts";
import { errorFields, type OracleLog } from "../base/log.ts";
import type {
  ClusterDriver,
  InputTreeWithKey,
  Snapshot,
  SnapshotRequest,
  WorkerVolume,
} from "../cluster/driver.ts";
import type { OracleConfig } from "../config/schema.ts";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import {
  cachedInputsPinOf,
  digestOfPin,
  initialVolumePinOf,
  retainedInputsPinOf,
  uploadPinOf,
  volumeCopyPinPrefix,
  volumePinPrefix,
} from "../storage/chunks/pins.ts";
import type { LeaseJournal, LeaseRecord } from "../storage/journal/leases.ts";
import { volumeOriginOf } from "../storage/volumes/origin.ts";
import type { VolumeHistoryEntry } from "../storage/volumes/save-store.ts";
import type { CacheUpdate, VolumeStore } from "../storage/volumes/volume-store.ts";
import type { VolumeTrees } from "../storage/volumes/volume-trees.ts";
import type { CopyProgress } from "./progress/copy-progress.ts";
import { StallTimeout } from "./progress/silence.ts";

export interface LeaseVolumesDeps {
  readonly volumes: VolumeStore;
  readonly trees: Pick<VolumeTrees, "keep">;
  readonly driver: Pick<ClusterDriver, "snapshot">;
  readonly blobs: BlobStore;
  readonly journal: Pick<LeaseJournal, "find" | "recordVolume" | "recordInputsPin">;
  readonly progress: Pick<CopyProgress, "note">;
  readonly clock: Pick<Clock, "now">;
  readonly log: Pick<OracleLog, "warn">;
  readonly settings: Pick<OracleConfig["volumes"], "keep"> & { readonly maxBytes: number };
  /** The minimum time between two copies of the volumes while commands are running, in milliseconds. */
  readonly intervalMs: number;
}

/** After copying the volumes, the node waits at least this many times as long as the copy took. */
const COPY_COOLDOWN_FACTOR = 10;
const COPY_STALL_TIMEOUT_MS = 2 * 60_000;

const isNamedVolume = ({ folder }: Pick<VolumeKey, "folder">): boolean => /^volume\/\d$/.test(folder);
const isCacheVolume = ({ folder }: VolumeKey): boolean =>
  PROJECT_CACHES.some((name) => folder === `cache/${name}`);

/** Populates the volumes in a lease's pods, and copies the first worker's volumes back to the node. */
export class LeaseVolumes {
  private readonly deps: LeaseVolumesDeps;
  private readonly turns = new Map<string, { dueAt: number; stop?: AbortController; done?: Promise<void> }>();

  constructor(deps: LeaseVolumesDeps) {
    this.deps = deps;
  }

  /** Caches an ordered lease's inputs for the next run. Returns their file tree if they are encrypted with a key of their own. */
  async keepInputs(lease: LeaseRecord): Promise<InputTreeWithKey | undefined> {
    const { inputs: root, volumes = [] } = lease.key ?? {};
    const key = volumes.find(({ folder }) => folder === "inputs");
    if (key === undefined || root === undefined) return undefined;
    const { blobs, journal } = this.deps;
    const trees = volumePinPrefix({ consumer: lease.consumer, id: key.id, isNamed: false });
    const pin = cachedInputsPinOf(lease.consumer, key.id, root);
    journal.recordInputsPin(lease, pin);
    await blobs.add(pin, [], [retainedInputsPinOf(lease)]);
    await blobs.drop([retainedInputsPinOf(lease)]); // the lease's next run may have other inputs
    this.keep(lease, key, { bytes: await blobs.bytesOf([trees]) });
    return { root, to: "", seed: key.seed, salt: key.id };
  }

  /** Returns the volumes and caches to mount for an attempt, skipping caches that do not fit. */
  async open(lease: LeaseRecord): Promise<readonly WorkerVolume[]> {
    const { volumes, journal, blobs } = this.deps;
    const { consumer, envelope, key } = lease;
    const orders: WorkerVolume[] = [];
    let allocator = cacheBytesOf(envelope.resources);
    for (const volume of key?.volumes ?? []) {
      const { id, seed, folder } = volume;
      if (!isCacheVolume(volume) && !(isNamedVolume(volume) && envelope.mounts?.[Number(folder.at(-1))]))
        continue;
      const line = isNamedVolume(volume) ? this.lineOf(lease, volume) : undefined;
      const { root, bytes = 0 } = line ?? volumes.find(consumer, id) ?? {};
      if (isCacheVolume(volume) && bytes > allocator) continue;
      if (isCacheVolume(volume)) allocator -= bytes;
      if (line || journal.find(lease)?.volumes?.[id] === undefined)
        journal.recordVolume(lease, id, root ?? null);
      volumes.keepUntil(consumer, id, this.until() + envelope.duration);
      const trees = volumePinPrefix({ consumer, id, isNamed: isNamedVolume(volume) });
      if (root && !line?.number) await blobs.add(initialVolumePinOf(lease, id), [], [trees + root]);
      const by = line?.number ? stampOf(line) : line?.by;
      const from = root === volume.from?.root ? volume.from : root && { root, seed, salt: id, by };
      orders.push({ folder, seed, salt: id, line: line && `${line.replica}.${line.line}`, from });
    }
    return orders;
  }

  /** Starts copying the lease's volumes in the background, if a copy is due. */
  consider(lease: LeaseRecord, rank: number | undefined, signal: AbortSignal): void {
    if (lease.volumes === undefined || rank === undefined) return;
    const { clock, intervalMs } = this.deps;
    const began = clock.now();
    const { dueAt = began + intervalMs } = this.turns.get(leaseName(lease)) ?? {};
    if (!this.turns.has(leaseName(lease))) this.turns.set(leaseName(lease), { dueAt });
    if (began < dueAt) return;
    const stop = new AbortController();
    const limit = new StallTimeout(AbortSignal.any([signal, stop.signal]), COPY_STALL_TIMEOUT_MS);
    const done = this.copy(lease, rank, limit, false)
      .catch((error: unknown) => void (limit.signal.aborted || this.warn(lease, error)))
      .finally(() => {
        limit.end();
        const pause = Math.max(intervalMs, COPY_COOLDOWN_FACTOR * (clock.now() - began));
        this.turns.set(leaseName(lease), { dueAt: clock.now() + pause });
      });
    this.turns.set(leaseName(lease), { dueAt: Number.POSITIVE_INFINITY, stop, done });
  }

  /**
   * Copies the volumes a final time, after the commands have exited. Throws the cluster driver's errors for named volumes,
   * but not for caches.
   */
  async save(lease: LeaseRecord, rank: number | undefined, limit: StallTimeout): Promise<void> {
    await this.turns.get(leaseName(lease))?.done;
    if (rank !== undefined) await this.copy(lease, rank, limit, true);
    await this.stop(lease);
  }

  /** Like `save`, but only logs a failure, which leaves the previous copy in place. */
  async trySave(lease: LeaseRecord, rank: number | undefined, limit: StallTimeout): Promise<void> {
    await this.save(lease, rank, limit).catch((error: unknown) => this.warn(lease, error));
  }

  /** Aborts the copy in progress. Call it before deleting the pods or replacing their files. */
  async stop(lease: LeaseRef): Promise<void> {
    const { stop, done } = this.turns.get(leaseName(lease)) ?? {};
    stop?.abort();
    await done;
    this.turns.delete(leaseName(lease));
  }

  async settled(): Promise<void> {
    await Promise.all([...this.turns.values()].map(({ done }) => done));
  }

  /**
   * Finds or creates the current run's entry in a volume's history. A new one starts from what the client chose, or from
   * `inPods` if a kept machine is copied before its next run has filled the volume.
   */
  private lineOf(lease: LeaseRecord, volume: VolumeKey, inPods?: Digest | null): VolumeHistoryEntry {
    const { volumes } = this.deps;
    const { consumer, taskId, index } = lease;
    const { id, label } = volume;
    const round = lease.round?.number ?? 1;
    const lines = volumes.saves.linesOf({ consumer, id });
    const own = lines.find((line) => line.taskId === taskId && line.index === index && line.round === round);
    if (own !== undefined) return own;
    const origin = volumeOriginOf(volume, lines, inPods);
    volumes.saves.begin(
      { consumer, id, label, keptUntil: this.until() },
      { taskId, index, round, ...origin },
    );
    return this.lineOf(lease, volume);
  }

  private async copy(lease: LeaseRecord, rank: number, limit: StallTimeout, isLast: boolean): Promise<void> {
    const { volumes, trees, journal, blobs, clock } = this.deps;
    const { consumer, envelope, key } = lease;
    let allocator = cacheBytesOf(envelope.resources);
    for (const volume of key?.volumes ?? []) {
      const { id, folder } = volume;
      const before = journal.find(lease)?.volumes?.[id];
      if (before === undefined) continue;
      const line = isNamedVolume(volume) ? this.lineOf(lease, volume, before) : undefined;
      const next = line && { ...line, number: line.number + 1 };
      const request = next
        ? { folder, maxBytes: Number.MAX_SAFE_INTEGER, stamp: stampOf(next) }
        : { folder, maxBytes: Math.max(0, allocator) };
      const taken = await this.take(lease, volume, rank, request, limit).catch((error: unknown) => {
        if (isNamedVolume(volume) || limit.signal.aborted) throw error;
        this.warn(lease, error);
        return "failed" as const;
      });
      if (taken === "failed") continue;
      const { root, size: bytes = 0 } = taken ?? {};
      if (isCacheVolume(volume)) allocator -= bytes;
      // A download cache may be in use, so earlier copies just reduce what the final one has to transfer. An environment is
      // complete once setup ends, and a restart or the next trial can take it at once.
      if (isCacheVolume(volume) && !isLast && folder !== `cache/${ENVIRONMENT_CACHE}`) continue;
      const copies = volumeCopyPinPrefix(lease, id);
      // An unchanged copy is not recorded as a save, unless it is a merge, which must supersede the saves that it merged.
      const isMerge = line?.number === 0 && volume.from?.keys !== undefined;
      if (line ? isMerge || root !== line.root : (root ?? null) !== before) {
        await trees.keep(
          { consumer, id, isNamed: isNamedVolume(volume) },
          root && { root, from: copies + root },
          () => {
            const savedAt = Math.floor(clock.now() / 1000);
            if (next) volumes.saves.save({ consumer, id }, { ...next, root, bytes, savedAt });
            else if (root === undefined) volumes.remove(consumer, id);
            else this.keep(lease, volume, { root, bytes });
            journal.recordVolume(lease, id, root ?? null);
          },
        );
        const start = initialVolumePinOf(lease, id);
        await blobs.remove(uploadPinOf(lease), [...(await blobs.partsOf([start])).keys()]);
        await blobs.drop([start]);
      }
      volumes.keepUntil(consumer, id, this.until());
      await blobs.drop(await blobs.pins(copies));
    }
  }

  /** Copies a volume's folder from a worker into the blob store, replacing the lease's previous copy. */
  private async take(
    lease: LeaseRecord,
    { id, from, ...volume }: VolumeKey,
    rank: number,
    request: SnapshotRequest,
    limit: StallTimeout,
  ): Promise<Snapshot | undefined> {
    const { driver, blobs, progress } = this.deps;
    const copies = volumeCopyPinPrefix(lease, id);
    // A tree must not refer to chunks that are encrypted with another key.
    const hasOneKey = from === undefined || (from.salt === id && !from.keys?.length);
    const store = blobs.forPods({
      known: [
        volumePinPrefix({ consumer: lease.consumer, id, isNamed: isNamedVolume(volume) }),
        copies,
        ...(hasOneKey ? [initialVolumePinOf(lease, id)] : []),
      ],
      arriving: `${copies}arriving`,
      trees: copies,
      onMoved: (parts) => {
        limit.touch();
        progress.note(lease, parts);
      },
    });
    const taken = await driver.snapshot(lease, rank, request, store, limit.signal);
    const [lost] = taken ? await blobs.add(copies + taken.root, taken.parts) : [];
    if (lost !== undefined)
      throw new DekuperError("OUTPUT_UNREADABLE", `The part ${lost} was deleted while the folder was read.`);
    await blobs.drop((await blobs.pins(copies)).filter(({ name }) => digestOfPin(name) !== taken?.root));
    return taken;
  }

  private keep(
    { consumer, taskId }: LeaseRecord,
    volume: VolumeKey,
    state: Pick<CacheUpdate, "root" | "bytes">,
  ): void {
    const { id, label } = volume;
    const times = { savedAt: Math.floor(this.deps.clock.now() / 1000), keptUntil: this.until() };
    this.deps.volumes.save({ consumer, taskId, id, label, ...times, ...state });
  }

  private until(): number {
    return Math.floor(this.deps.clock.now() / 1000) + this.deps.settings.keep;
  }

  private warn({ taskId, index }: LeaseRef, error: unknown): void {
    this.deps.log.warn({ taskId, index, error: errorFields(error) }, "volume-not-copied");
  }
}
