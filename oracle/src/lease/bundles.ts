import {
  cacheBytesOf,
  type Digest,
  digestOf,
  inParallel,
  type LeaseRef,
  sealBundle,
} from "@dekuper/protocol";
import type { Clock } from "../chain/clock.ts";
import { leaseName } from "../chain/leases.ts";
import type { ClusterDriver } from "../cluster/driver.ts";
import {
  holdersOf,
  type LeaseJournal,
  type LeaseRecord,
  type StoredBundle,
  type StoredTree,
} from "../journal/leases.ts";
import type { OracleLog } from "../service/log.ts";
import type { BlobStore } from "../store/blob-store.ts";
import { givenTo, heldBy, savedAs } from "../store/pins.ts";
import type { Pin } from "../store/store-process.ts";
import type { CopyProgress } from "./copy-progress.ts";
import { Freezing, type Frozen } from "./freezing.ts";
import { keepGiven } from "./given-save.ts";
import { keyOf } from "./material.ts";
import type { Places } from "./places.ts";
import type { SilenceLimit } from "./silence.ts";

export const FOLDERS = ["checkpoint", "output"] as const;
export type Folder = (typeof FOLDERS)[number];

export interface BundleDeps {
  readonly driver: Pick<ClusterDriver, "snapshot" | "freeze" | "thaw">;
  readonly blobs: BlobStore;
  readonly journal: Pick<
    LeaseJournal,
    "find" | "recordBundle" | "recordTorn" | "recordGiven" | "recordSuperseded"
  >;
  readonly progress: Pick<CopyProgress, "note">;
  /** The last step that the log of a lease's current attempt names. */
  readonly stepOf: (lease: LeaseRecord) => number | undefined;
  readonly clock: Pick<Clock, "now">;
  readonly log: Pick<OracleLog, "info" | "warn">;
}

/** Number of workers whose folders are copied at the same time. */
const WORKERS_AT_A_TIME = 16;
/** A superseded bundle stays while somebody has read it within this time, in milliseconds. */
const READING_MS = 60_000;

interface Memory {
  /** The workers' files at the last snapshot: see `Moment.state`. */
  states?: string | undefined;
  /** Superseded bundles that clients may still be reading, the oldest first. */
  superseded: readonly StoredBundle[];
}

/** Copies one folder of all workers into a bundle, and deletes the bundles that it supersedes. Call it once at a time for each folder. */
export class Bundles {
  private readonly deps: BundleDeps;
  private readonly freezing: Freezing;
  private readonly memories = new Map<string, Memory>();

  constructor(deps: BundleDeps) {
    this.deps = deps;
    this.freezing = new Freezing(deps.driver, deps.clock);
  }

  /** Returns the newest bundle, which is the one before if the workers have no whole checkpoint now. Throws the driver's errors. */
  async take(
    given: LeaseRecord,
    folder: Folder,
    places: Places,
    limit: SilenceLimit,
  ): Promise<StoredBundle | undefined> {
    const lease = { ...given, ...this.deps.journal.find(given) };
    const before = lease[folder];
    // Pods that are getting their files for the next attempt have nothing newer.
    const isBetween = !lease.steps.has("started") && lease.savedAttempt === lease.attempt - 1;
    if (lease.key === undefined || places.length === 0 || isBetween) return before;
    await this.keepGiven(lease);
    // The step is read first, so that the copy is not older than the one that it supersedes.
    const isPassed = isPassedBy(lease, folder, this.deps.stepOf(lease));
    await this.prune(
      lease,
      folder,
      places.map((_, place) => arrivingOf(lease, folder, place)),
    );
    const frozen =
      folder === "checkpoint" ? await this.freezing.freeze(lease, places, limit.signal) : undefined;
    if (frozen === "torn") {
      this.deps.journal.recordTorn(lease, lease.attempt);
      return before;
    }
    const memory = this.memoryOf(lease, folder);
    const states =
      frozen && JSON.stringify([lease.attempt, frozen.heldBack, frozen.moments.map((one) => one?.state)]);
    try {
      if (states !== undefined && states === memory.states) return before;
      const trees = await this.treesOf(lease, folder, places, frozen, limit);
      const bundle = trees && (await this.record(lease, folder, trees));
      if (trees !== undefined) memory.states = states;
      if (isPassed && bundle !== undefined && bundle !== before)
        this.deps.journal.recordSuperseded(lease, "earlier");
      await this.prune(lease, folder);
      return trees?.every((tree) => tree === null) && folder === "output" ? undefined : (bundle ?? before);
    } finally {
      if (frozen !== undefined)
        await this.freezing.thaw(lease, places, false, AbortSignal.timeout(READING_MS));
    }
  }

  /** Deletes the trees that the lease no longer needs. `arriving`: names of pins that stay too. */
  async prune(given: LeaseRecord, folder: Folder, arriving: readonly Digest[] = []): Promise<void> {
    const { journal, blobs } = this.deps;
    const lease = journal.find(given) ?? given;
    const pins = await blobs.pins(savedAs(lease, folder));
    const current = [
      lease[folder],
      lease.earlier?.[folder],
      folder === "checkpoint" ? lease.previousCheckpoint : undefined,
    ];
    const memory = this.memoryOf(lease, folder);
    // A client may just have heard of the last output, while the checkpoint before the last stays anyway.
    const last = folder === "output" ? memory.superseded.slice(-1) : [];
    memory.superseded = [
      ...new Set([...this.beingRead(memory.superseded, holdersOf(...current), pins), ...last]),
    ];
    const needed = new Set([...holdersOf(...current, ...memory.superseded), ...arriving]);
    await blobs.drop(pins.filter(({ name }) => !needed.has(heldBy(name))));
  }

  forget(lease: LeaseRef): void {
    this.freezing.forget(lease);
    for (const folder of FOLDERS) this.memories.delete(`${leaseName(lease)} ${folder}`);
  }

  /** Before its first own copy, a lease keeps what it was started from. */
  private async keepGiven(lease: LeaseRecord): Promise<void> {
    const { blobs, journal, clock } = this.deps;
    if ((lease.earlier ?? lease.checkpoint ?? lease.output) !== undefined) return;
    if ((lease.key?.checkpoint ?? lease.key?.output) === undefined) return;
    const given = await keepGiven(blobs, lease, Math.floor(clock.now() / 1000));
    if (given !== undefined) journal.recordGiven(lease, given);
  }

  /** Returns the one superseded bundle that a slow reader has read last, unless it has gone on to a current one. */
  private beingRead(
    bundles: readonly StoredBundle[],
    current: ReadonlySet<Digest>,
    pins: readonly Pin[],
  ): StoredBundle[] {
    const readAt = (isOwn: (holder: Digest) => boolean) =>
      Math.max(0, ...pins.filter(({ name }) => isOwn(heldBy(name))).map((pin) => pin.readAt));
    const since = Math.max(
      this.deps.clock.now() - READING_MS,
      readAt((holder) => current.has(holder)),
    );
    const read = bundles.map((bundle) => ({ bundle, holders: holdersOf(bundle) }));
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

  /** Returns the trees by place, or undefined if they make no whole checkpoint. */
  private async treesOf(
    lease: LeaseRecord,
    folder: Folder,
    places: Places,
    frozen: Frozen | undefined,
    limit: SilenceLimit,
  ): Promise<(StoredTree | null)[] | undefined> {
    const before = lease[folder]?.trees ?? [];
    // A smaller crew answers for the checkpoint files of all workers, but not for their output.
    const trees = Array.from(
      { length: lease.envelope.workers },
      (_, at) => (folder === "output" && before[at]) || null,
    );
    let isWhole = true;
    await inParallel([...places.entries()], WORKERS_AT_A_TIME, async ([place, rank]) => {
      const last = before[place] ?? null;
      const tree =
        rank === undefined ? last : await this.treeOf(lease, folder, { place, rank }, frozen, limit);
      trees[place] = tree;
      const isEmpty = frozen?.moments[place]?.isEmpty ?? last === null;
      if (rank === undefined ? frozen === undefined && last !== null : tree === null && !isEmpty)
        isWhole = false;
    });
    return isWhole || folder === "output" ? trees : undefined;
  }

  private async treeOf(
    lease: LeaseRecord,
    folder: Folder,
    { place, rank }: { readonly place: number; readonly rank: number },
    frozen: Frozen | undefined,
    limit: SilenceLimit,
  ): Promise<StoredTree | null> {
    const { driver, blobs, progress } = this.deps;
    const { envelope, key } = lease;
    const [trees, tree] = [savedAs(lease, folder), arrivingOf(lease, folder, place)];
    const saved = lease[folder]?.trees ?? [];
    const own = saved[place];
    // After a restart, a worker may answer for the checkpoint files of others.
    const roots = (folder === "checkpoint" && lease.attempt > 1 ? saved : [own]).flatMap(
      (one) => one?.root ?? [],
    );
    const parts = blobs.forPods({
      known: [...roots.map((root) => trees + root), ...(!own && key?.[folder] ? [givenTo(lease)] : [])],
      arriving: trees + tree,
      trees,
      onMoved: (moved) => {
        limit.touch();
        progress.note(lease, moved, { rank: place, tree });
      },
    });
    // A command may write a little more than its storage before it is stopped.
    const storage = envelope.resources.storageMiB * 2 ** 20 + cacheBytesOf(envelope.resources);
    const wish = {
      folder,
      maxBytes:
        folder === "output" ? envelope.outputBytes : storage * (lease.attempt > 1 ? envelope.workers : 1),
      ...(frozen && { isFrozen: true, heldBack: frozen.heldBack }),
    };
    const taken = await driver.snapshot(lease, rank, wish, parts, limit.signal);
    limit.touch();
    if (taken === undefined) return null;
    await blobs.add(trees + taken.root, taken.parts);
    return { root: taken.root, size: taken.size };
  }

  private async record(
    lease: LeaseRecord,
    folder: Folder,
    trees: readonly (StoredTree | null)[],
  ): Promise<StoredBundle | undefined> {
    const { blobs, journal, clock, log } = this.deps;
    const { taskId, index, key, [folder]: before } = lease;
    if (key === undefined || trees.every((tree) => tree === null)) return undefined;
    const { name, bytes } = await sealBundle(
      keyOf(key),
      trees.map((tree) => (tree === null ? {} : { tree: tree.root })),
    );
    if (name === before?.digest) return before;
    await blobs.put(savedAs(lease, folder) + name, name, bytes);
    await blobs.sync(savedAs(lease, folder));
    const size = trees.reduce((sum, tree) => sum + (tree?.size ?? 0), bytes.length);
    const bundle = { digest: name, size, takenAt: Math.floor(clock.now() / 1000), trees };
    const gone = folder === "checkpoint" ? lease.previousCheckpoint : before;
    const memory = this.memoryOf(lease, folder);
    if (gone !== undefined) memory.superseded = [...memory.superseded, gone];
    journal.recordBundle(lease, folder, bundle);
    log.info({ taskId, index, folder, digest: name, size }, "snapshot-taken");
    return bundle;
  }

  private memoryOf(lease: LeaseRef, folder: Folder): Memory {
    const memory = this.memories.get(`${leaseName(lease)} ${folder}`) ?? { superseded: [] };
    this.memories.set(`${leaseName(lease)} ${folder}`, memory);
    return memory;
  }
}

/** Tells whether a new copy of a folder supersedes the save from before a restart. Where that has a checkpoint, only a checkpoint does. */
function isPassedBy({ earlier }: LeaseRecord, folder: Folder, step = -1): boolean {
  return (
    step > (earlier?.step ?? Number.POSITIVE_INFINITY) && (folder === "checkpoint" || !earlier?.checkpoint)
  );
}

/** Names the pin of a worker's new parts like a tree, so that another node can get a ticket for it during a move. */
const arrivingOf = (lease: LeaseRef, folder: Folder, place: number): Digest =>
  digestOf(Buffer.from(`arriving ${leaseName(lease)} ${folder} ${place}`));
