/**
 * A bundle is a copy of one folder (checkpoint or output) from every worker, with one Merkle tree per worker. The chunks
 * of each tree are protected from deletion by a pin, a named reference in the blob store. Workers send only chunks that
 * the previous copy lacks. When a bundle is superseded its pins are dropped, unless a client is still downloading it.
 */

import { type Digest, digestOf, inParallel, type LeaseRef, sealBundle } from "@dekuper/protocol";
import type { Clock } from "../base/clock.ts";
import { leaseName } from "../base/lease-name.ts";
import type { OracleLog } from "../base/log.ts";
import type { ClusterDriver, WorkerFileState } from "../cluster/driver.ts";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import { digestOfPin, inputPinPrefix, savedPinPrefixOfKind } from "../storage/chunks/pins.ts";
import type { Pin } from "../storage/chunks/store-process.ts";
import type { DiskAllocator } from "../storage/disk/disk-capacity.ts";
import {
  bundleAndTreeDigests,
  type LeaseJournal,
  type LeaseRecord,
  type StoredBundle,
  type StoredTree,
} from "../storage/journal/leases.ts";
import { retainedBundlesOf } from "../storage/journal/snapshots.ts";
import type { FrozenFiles } from "./freezing.ts";
import { retainInitialSnapshot } from "./given-save.ts";
import type { PodRanks } from "./places.ts";
import { maxSnapshotBytes } from "./plan/commits.ts";
import type { CopyProgress } from "./progress/copy-progress.ts";
import type { StallTimeout } from "./progress/silence.ts";
import { taskKeyFromSecrets } from "./task-data.ts";

export const SNAPSHOT_FOLDERS = ["checkpoint", "output"] as const;
export type SnapshotFolderName = (typeof SNAPSHOT_FOLDERS)[number];

export interface BundleDeps {
  readonly driver: Pick<ClusterDriver, "snapshot">;
  readonly blobs: BlobStore;
  readonly allocator?: Pick<DiskAllocator, "admitSnapshot">;
  readonly journal: Pick<LeaseJournal, "find" | "recordSnapshot" | "recordGiven" | "recordSuperseded">;
  readonly progress: Pick<CopyProgress, "note">;
  readonly clock: Pick<Clock, "now">;
  readonly log: Pick<OracleLog, "info" | "warn">;
}

/** One pass over the workers' frozen files. */
export interface CopyJob {
  readonly places: PodRanks;
  readonly frozen: FrozenFiles;
  readonly limit: Pick<StallTimeout, "signal" | "touch">;
  /** How much new scratch data each worker may send. Default: all. */
  readonly scratchBytes?: number | undefined;
  readonly isResult?: boolean;
  /** If true, an unreadable checkpoint does not fail the snapshot. */
  readonly mayLackCheckpoint?: boolean;
  /** If true, a checkpoint that the store lacks is not copied. */
  readonly skipsCheckpoint?: boolean;
  readonly onReceived?: (bytes: number) => void;
}

/** Number of workers whose folders are copied at the same time. */
const MAX_PARALLEL_COPIES = 16;
/** A superseded bundle is retained for this long after it was last read. */
const RETAIN_AFTER_READ_MS = 60_000;

interface RecentBundles {
  /** The latest bundle, and a fingerprint of the workers' files when it was copied. */
  last?: { readonly states: string; readonly bundle: StoredBundle };
  /** Superseded bundles that clients may still be reading, the oldest first. */
  superseded: readonly StoredBundle[];
}

/**
 * Copies one folder from every worker into a bundle, and deletes superseded bundles. Calls for the same folder must not
 * overlap.
 */
export class BundleCopier {
  private readonly deps: BundleDeps;
  private readonly memories = new Map<string, RecentBundles>();

  constructor(deps: BundleDeps) {
    this.deps = deps;
  }

  /**
   * Copies a folder from every worker. Returns undefined if it is empty everywhere, or `"void"` if a file changed during
   * the copy or the job skips the folder. Throws the cluster driver's errors.
   */
  async copy(
    lease: LeaseRecord,
    folder: SnapshotFolderName,
    job: CopyJob,
  ): Promise<StoredBundle | "void" | undefined> {
    const { places, frozen } = job;
    const memory = this.memoryOf(lease, folder);
    const held = places.map((_, place) => frozenFolderOf(frozen, folder, place)?.state);
    const variant = folder === "output" && [job.scratchBytes, job.isResult];
    const states = JSON.stringify([lease.attempt, frozen.kind === "cut", variant, held]);
    if (!held.includes(undefined) && states === memory.last?.states) return memory.last.bundle;
    const isEmpty = places.every((_, place) => frozenFolderOf(frozen, folder, place)?.isEmpty);
    if (folder === "checkpoint" && job.skipsCheckpoint && !isEmpty) return "void";
    const arriving = places.map((_, place) => incomingPinName(lease, folder, place));
    await this.prune(lease, folder, arriving);
    const trees = await this.treesOf(lease, folder, job);
    if (trees === undefined) return "void";
    const bundle = await this.seal(lease, folder, trees);
    if (bundle !== undefined) memory.last = { states, bundle };
    return bundle;
  }

  /** Deletes the bundles that a new snapshot has superseded. */
  async supersede(before: LeaseRecord, { places, frozen, scratchBytes }: CopyJob): Promise<void> {
    const { journal } = this.deps;
    const now = journal.find(before) ?? before;
    for (const folder of SNAPSHOT_FOLDERS) {
      if (now[folder] === undefined || now[folder].digest === before[folder]?.digest) continue;
      const gone = folder === "checkpoint" ? before.previousCheckpoint : before.output;
      const memory = this.memoryOf(before, folder);
      if (gone !== undefined) memory.superseded = [...memory.superseded, gone];
      if (now.snapshot?.kind !== "start" && supersedesEarlierSave(before, folder, frozen.steps?.last))
        journal.recordSuperseded(before, "earlier");
    }
    // The next pass reuses the scratch data that an interrupted one has received.
    const arriving =
      scratchBytes === undefined ? [] : places.map((_, at) => incomingPinName(before, "output", at));
    for (const folder of SNAPSHOT_FOLDERS) await this.prune(before, folder, arriving);
  }

  /** Deletes the trees that the lease no longer needs. `arriving` names the pins of copies in progress, which are spared. */
  async prune(
    given: LeaseRecord,
    folder: SnapshotFolderName,
    arriving: readonly Digest[] = [],
  ): Promise<void> {
    const { journal, blobs } = this.deps;
    const lease = journal.find(given) ?? given;
    const pins = await blobs.pins(savedPinPrefixOfKind(lease, folder));
    const current = [
      ...retainedBundlesOf(lease, folder),
      folder === "checkpoint" ? lease.previousCheckpoint : undefined,
    ];
    const memory = this.memoryOf(lease, folder);
    // Retain the previous output, as a client may be about to download it. The previous checkpoint is retained anyway.
    const last = folder === "output" ? memory.superseded.slice(-1) : [];
    memory.superseded = [
      ...new Set([...this.beingRead(memory.superseded, bundleAndTreeDigests(...current), pins), ...last]),
    ];
    const needed = new Set([
      ...bundleAndTreeDigests(...current, ...memory.superseded, memory.last?.bundle),
      ...arriving,
    ]);
    await blobs.drop(pins.filter(({ name }) => !needed.has(digestOfPin(name))));
  }

  forget(lease: LeaseRef): void {
    for (const folder of SNAPSHOT_FOLDERS) this.memories.delete(`${leaseName(lease)} ${folder}`);
  }

  /** Retains the snapshot that the lease started from. Does nothing once the lease has saved files of its own. */
  async keepGiven(lease: LeaseRecord): Promise<void> {
    const { blobs, journal, clock } = this.deps;
    if ((lease.earlier ?? lease.checkpoint ?? lease.output) !== undefined) return;
    if ((lease.key?.checkpoint ?? lease.key?.output) === undefined) return;
    const given = await retainInitialSnapshot(blobs, lease, Math.floor(clock.now() / 1000));
    if (given !== undefined) journal.recordGiven(lease, given);
  }

  /**
   * Returns the superseded bundle that a slow client is still downloading, unless the client has moved on to a current
   * bundle.
   */
  private beingRead(
    bundles: readonly StoredBundle[],
    current: ReadonlySet<Digest>,
    pins: readonly Pin[],
  ): StoredBundle[] {
    const readAt = (isOwn: (holder: Digest) => boolean) =>
      Math.max(0, ...pins.filter(({ name }) => isOwn(digestOfPin(name))).map((pin) => pin.readAt));
    const since = Math.max(
      this.deps.clock.now() - RETAIN_AFTER_READ_MS,
      readAt((holder) => current.has(holder)),
    );
    const read = bundles.map((bundle) => ({ bundle, holders: bundleAndTreeDigests(bundle) }));
    return read
      .map(({ bundle, holders }) => ({
        bundle,
        at: readAt((holder) => holders.has(holder) && !current.has(holder)),
      }))
      .filter(({ at }) => at >= since)
      .sort((one, other) => other.at - one.at)
      .slice(0, 1)
      .map(({ bundle }) => bundle);
  }

  /** Copies each worker's folder and returns the trees by `NODE_RANK`, or undefined if a worker did not send its frozen files. */
  private async treesOf(
    lease: LeaseRecord,
    folder: SnapshotFolderName,
    job: CopyJob,
  ): Promise<(StoredTree | null)[] | undefined> {
    const { places, frozen } = job;
    const before = lease[folder]?.trees ?? [];
    // When a run continues with fewer workers, they take over the missing workers' checkpoint files, but not their output.
    const trees = Array.from(
      { length: lease.envelope.workers },
      (_, at) => (folder === "output" && before[at]) || null,
    );
    let isWhole = true;
    await inParallel([...places.entries()], MAX_PARALLEL_COPIES, async ([place, rank]) => {
      const last = before[place] ?? null;
      const held = frozenFolderOf(frozen, folder, place);
      if (rank === undefined) {
        if (folder === "checkpoint" && last !== null) isWhole = false;
        return;
      }
      trees[place] = held?.isEmpty ? null : await this.treeOf(lease, folder, { place, rank }, job);
      const mayBeEmpty = held?.isEmpty ?? (folder === "output" || (last === null && !lease.key?.checkpoint));
      if (trees[place] === null && !mayBeEmpty) isWhole = false;
    });
    return isWhole ? trees : undefined;
  }

  private async treeOf(
    lease: LeaseRecord,
    folder: SnapshotFolderName,
    { place, rank }: { readonly place: number; readonly rank: number },
    { frozen, limit, scratchBytes, isResult, onReceived }: CopyJob,
  ): Promise<StoredTree | null> {
    const { driver, blobs, progress } = this.deps;
    const { key } = lease;
    const [trees, tree] = [savedPinPrefixOfKind(lease, folder), incomingPinName(lease, folder, place)];
    const saved = lease[folder]?.trees ?? [];
    const own = saved[place];
    // After a restart, a worker may have taken over other workers' checkpoint files.
    const roots = (folder === "checkpoint" && lease.attempt > 1 ? saved : [own]).flatMap(
      (one) => one?.root ?? [],
    );
    const unrecorded = this.memoryOf(lease, folder).last?.bundle.trees[place];
    if (unrecorded && !roots.includes(unrecorded.root)) roots.push(unrecorded.root);
    const parts = blobs.forPods({
      known: [
        ...roots.map((root) => trees + root),
        ...(!own && key?.[folder] ? [inputPinPrefix(lease)] : []),
      ],
      arriving: trees + tree,
      trees,
      onMoved: (moved) => {
        limit.touch();
        for (const { size } of moved) onReceived?.(size);
        progress.note(lease, moved, { rank: place, tree });
      },
    });
    const request = {
      folder,
      maxBytes: maxSnapshotBytes(lease, folder),
      hold: frozen.hold,
      scratchBytes,
      isResult,
      isFrozen: frozenFolderOf(frozen, folder, place) !== undefined,
      isCut: frozen.kind === "cut",
    };
    const taken = await driver.snapshot(lease, rank, request, parts, limit.signal);
    limit.touch();
    if (taken === undefined) return null;
    await blobs.add(trees + taken.root, taken.parts);
    return { root: taken.root, size: taken.size };
  }

  private async seal(
    lease: LeaseRecord,
    folder: SnapshotFolderName,
    trees: readonly (StoredTree | null)[],
  ): Promise<StoredBundle | undefined> {
    const { blobs, clock } = this.deps;
    const { key, [folder]: before } = lease;
    if (key === undefined || trees.every((tree) => tree === null)) return undefined;
    const { name, bytes } = await sealBundle(
      taskKeyFromSecrets(key),
      trees.map((tree) => (tree === null ? {} : { tree: tree.root })),
    );
    if (name === before?.digest && before.trees.length > 0) return before;
    await blobs.put(savedPinPrefixOfKind(lease, folder) + name, name, bytes);
    await blobs.sync(savedPinPrefixOfKind(lease, folder));
    const size = trees.reduce((sum, tree) => sum + (tree?.size ?? 0), bytes.length);
    return { digest: name, size, takenAt: Math.floor(clock.now() / 1000), trees };
  }

  private memoryOf(lease: LeaseRef, folder: SnapshotFolderName): RecentBundles {
    const memory = this.memories.get(`${leaseName(lease)} ${folder}`) ?? { superseded: [] };
    this.memories.set(`${leaseName(lease)} ${folder}`, memory);
    return memory;
  }
}

/**
 * Tells whether a new copy of a folder supersedes the files saved before a restart. Only a checkpoint can supersede a
 * checkpoint.
 */
function supersedesEarlierSave({ earlier }: LeaseRecord, folder: SnapshotFolderName, step = -1): boolean {
  return (
    step > (earlier?.step ?? Number.POSITIVE_INFINITY) && (folder === "checkpoint" || !earlier?.checkpoint)
  );
}

/** Returns the state of a worker's frozen folder, or undefined if the worker has not frozen it. */
function frozenFolderOf(
  { moments }: FrozenFiles,
  folder: SnapshotFolderName,
  place: number,
): WorkerFileState["output"] | undefined {
  const held = folder === "output" ? moments[place]?.output : moments[place];
  return held?.state ? held : undefined;
}

/**
 * Names the pin for a worker's incoming chunks. The name is a digest, like a tree's, so that another node can get a
 * download ticket for it while the run moves there.
 */
const incomingPinName = (lease: LeaseRef, folder: SnapshotFolderName, place: number): Digest =>
  digestOf(Buffer.from(`arriving ${leaseName(lease)} ${folder} ${place}`));
