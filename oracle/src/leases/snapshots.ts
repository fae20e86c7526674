/**
 * Schedules the snapshots from which a run resumes after a failure. Each snapshot freezes the workers' files
 * (`freezing.ts`), copies the checkpoint and output folders to the node's disk (`snapshot-copy.ts`), and is only then recorded
 * in the journal. A snapshot that fails therefore leaves the previous one in place.
 *
 * One copy runs at a time. A commit that arrives meanwhile is frozen at once, and the newest one is copied next. The
 * last snapshot waits only for a copy that it does not supersede: see `plan/last-copy.ts`.
 */

import { DekuperError, isDekuperError, type LeaseRef } from "@dekuper/protocol";
import { leaseName } from "../base/lease-name.ts";
import { errorFields } from "../base/log.ts";
import type { LeaseObservation } from "../cluster/driver.ts";
import type { Health } from "../offers/availability/health.ts";
import type { LeaseRecord, SnapshotKind, StoredBundle, StoredSnapshot } from "../storage/journal/leases.ts";
import { BundleCopier, type BundleDeps, type CopyJob, SNAPSHOT_FOLDERS } from "./bundles.ts";
import { FileFreezer, type FileFreezerDeps, type FrozenFiles } from "./freezing.ts";
import type { PodRanks } from "./places.ts";
import { supersedesEarlierCopies } from "./plan/last-copy.ts";
import { StallTimeout } from "./progress/silence.ts";
import { copySnapshot, FIRST_SCRATCH_BYTES, type SavedStepDeps, scratchBudgetsOf } from "./snapshot-copy.ts";

export type SnapshotDeps = BundleDeps &
  FileFreezerDeps &
  SavedStepDeps & {
    readonly health: Pick<Health, "note">;
    /** The time between snapshots, in milliseconds. A new checkpoint may trigger an extra snapshot in between. */
    readonly intervalMs: number;
    /** Tells whether a lease's task has `finalCheckpoint: skip`. */
    readonly skipsFinalCheckpoint?: (lease: LeaseRecord) => Promise<boolean>;
    /** Receives the duration and size of each complete copy. `scratchBytes` is the part in the home and temporary folders. */
    readonly onCopied?: (
      lease: LeaseRecord,
      copy: { readonly seconds: number; readonly bytes: number; readonly scratchBytes: number },
    ) => void;
  };

/** A snapshot is aborted if it makes no progress for this long. */
const SNAPSHOT_STALL_TIMEOUT_MS = 2 * 60_000;
/** The largest fraction of time spent copying snapshots, except that the cooldown after a copy is capped at `MAX_COPY_COOLDOWN_MS`. */
const MAX_COPY_TIME_FRACTION = 1 / 5;
const MAX_COPY_COOLDOWN_MS = 30_000;
/** The largest fraction of time for which snapshots other than commits pause a command. */
const MAX_PAUSED_FRACTION = 1 / 20;
/** A snapshot is reported as overdue once the node has tried for this long to take it. */
export const SNAPSHOT_OVERDUE_MS = 10 * 60_000;
/** How many times the node tries to take a run's final snapshot. */
const FINAL_SNAPSHOT_TRIES = 3;

/** When a lease's next snapshot is due, and whether one is in progress. Times are in Unix milliseconds. */
interface SnapshotSchedule {
  dueAt: number;
  /** The earliest time at which a new checkpoint may trigger a snapshot ahead of `dueAt`. */
  earlyAt: number;
  /** When the node first tried to take the snapshot that is still outstanding. */
  waitingSince?: number | undefined;
  taking?: BackgroundSnapshot | undefined;
  copying?: FrozenFiles | undefined;
  /** A snapshot that was recorded without its large scratch folders, and whose files are still frozen. */
  unfinished?: FrozenFiles | undefined;
}

interface BackgroundSnapshot {
  readonly stop: AbortController;
  /** Aborted when the attempt ends, so that scratch data does not delay the last snapshot. */
  readonly hurry: AbortController;
  done?: Promise<void>;
  /** True if a program may be waiting for a commit, and if the workers may hold one that is not copied yet. */
  isCommitAsked?: boolean;
  isCommitHeld?: boolean;
  /** Freezes the files for commits during a copy. It is set while that is possible. */
  serveCommits?: (() => void) | undefined;
}

type TakeOptions = Pick<CopyJob, "isResult" | "mayLackCheckpoint" | "skipsCheckpoint"> & {
  /** Set unless this is the attempt's last snapshot. */
  readonly background?: BackgroundSnapshot | undefined;
};

/** Takes snapshots of all workers' files: in the background while the commands run, and once more after they exit. */
export class SnapshotScheduler {
  private readonly deps: SnapshotDeps;
  private readonly schedules = new Map<string, SnapshotSchedule>();
  private readonly freezing: FileFreezer;
  private readonly bundles: BundleCopier;

  constructor(deps: SnapshotDeps) {
    this.deps = deps;
    this.freezing = new FileFreezer(deps);
    this.bundles = new BundleCopier(deps);
  }

  /** Starts a snapshot in the background if one is due. */
  consider(lease: LeaseRecord, places: PodRanks, signal: AbortSignal, news?: LeaseObservation["news"]): void {
    const { clock, intervalMs } = this.deps;
    const [schedule, now] = [this.scheduleOf(lease), clock.now()];
    const isEarly = news === "commit" || (news === "save" && now >= schedule.earlyAt);
    if (schedule.taking !== undefined && news === "commit") {
      schedule.taking.isCommitAsked = true;
      schedule.taking.serveCommits?.();
    }
    if (schedule.taking !== undefined || (now < schedule.dueAt && !isEarly)) return;
    if (news !== undefined) schedule.earlyAt = now + intervalMs;
    schedule.dueAt = now + intervalMs;
    if (lease.snapshot?.kind !== "commit" || news === "save") schedule.waitingSince ??= now;
    const background: BackgroundSnapshot = { stop: new AbortController(), hurry: new AbortController() };
    const until = AbortSignal.any([signal, background.stop.signal]);
    const takeAll = async (): Promise<void> => {
      do {
        background.isCommitAsked = background.isCommitHeld = false;
        if ((await this.tryToTake(lease, places, until, { background })) !== undefined) return;
      } while ((background.isCommitAsked || background.isCommitHeld) && !background.hurry.signal.aborted);
    };
    schedule.taking = background;
    background.done = takeAll().finally(() => {
      schedule.taking = undefined;
    });
  }

  /** If a lease's snapshot is overdue, returns when the node first tried to take it, in Unix seconds. */
  overdueSince(lease: LeaseRef): number | undefined {
    const { waitingSince, copying } = this.schedules.get(leaseName(lease)) ?? {};
    const isOverdue =
      waitingSince !== undefined && !copying && this.deps.clock.now() - waitingSince >= SNAPSHOT_OVERDUE_MS;
    return isOverdue ? Math.floor(waitingSince / 1000) : undefined;
  }

  /** Takes an attempt's last snapshot. Logs failures, and throws only `DISK_FULL`. */
  async save(lease: LeaseRecord, places: PodRanks, signal: AbortSignal, onMoved?: () => void): Promise<void> {
    if (places.includes(undefined)) this.scheduleOf(lease).taking?.stop.abort(); // a snapshot in progress may hang on the lost worker
    await this.finished(lease, onMoved); // the final snapshot can then reuse the chunks already stored
    for (let tries = 1; tries <= FINAL_SNAPSHOT_TRIES; tries++) {
      const error = await this.tryToTake(lease, places, signal, { onMoved });
      if (isDekuperError(error, "DISK_FULL")) throw error; // a restart would overwrite the only copy of the files
      // Only a copy that broke off is worth repeating. After other errors, the pod is probably gone.
      if (!isDekuperError(error, "OUTPUT_UNREADABLE") || signal.aborted) return;
    }
  }

  /** Takes an attempt's final snapshot like `save`, but throws the cluster driver's errors instead of logging them. */
  async takeAll(lease: LeaseRecord, places: PodRanks, limit: StallTimeout): Promise<void> {
    await this.finished(lease, () => limit.touch());
    await this.take(lease, places, limit);
  }

  /** Takes the run's final snapshot and returns its output bundle, even if the checkpoint cannot be read. */
  async last(
    lease: LeaseRecord,
    places: PodRanks,
    limit: StallTimeout,
    { skipsCheckpoint = false } = {},
  ): Promise<StoredBundle | undefined> {
    await this.finished(lease, () => limit.touch());
    for (let tries = 1; ; tries++) {
      try {
        const mayLackCheckpoint = tries === FINAL_SNAPSHOT_TRIES;
        const taken = await this.take(lease, places, limit, {
          isResult: true,
          mayLackCheckpoint,
          skipsCheckpoint,
        });
        if (taken === undefined) await this.fallBackToGiven(lease);
        return (taken ?? this.deps.journal.find(lease))?.output;
      } catch (error) {
        limit.signal.throwIfAborted();
        // If the node's disk is full, the files stay in the pods until there is space.
        if (isDekuperError(error, "DISK_FULL") || tries === FINAL_SNAPSHOT_TRIES) throw error;
        this.warn(lease, error);
      }
    }
  }

  /** Aborts the snapshot in progress. The next snapshot resumes where this one stopped. */
  async interrupt(lease: LeaseRef, { sparesCommit = false } = {}): Promise<void> {
    const { taking, copying } = this.schedules.get(leaseName(lease)) ?? {};
    if (sparesCommit && copying?.kind === "commit") return;
    taking?.stop.abort(new DekuperError("TIMED_OUT", "The attempt is over."));
    await taking?.done;
  }

  /**
   * Aborts the snapshot in progress if the commands have ended with files that supersede it. Returns the kind of those
   * files, unless a worker cannot tell.
   */
  async interruptSuperseded(
    given: LeaseRecord,
    places: PodRanks,
    signal: AbortSignal,
  ): Promise<SnapshotKind | undefined> {
    const lease = this.deps.journal.find(given) ?? given;
    const kind = await this.freezing.kindAtEnd(lease, places, signal).catch(() => undefined); // the last snapshot reports it
    if (supersedesEarlierCopies(kind)) await this.interrupt(lease, { sparesCommit: true });
    return kind;
  }

  /** Aborts the snapshot in progress and deletes its partial data. Call it before deleting the pods or replacing their files. */
  async stop(lease: LeaseRecord): Promise<void> {
    await this.interrupt(lease);
    this.schedules.delete(leaseName(lease));
    for (const folder of SNAPSHOT_FOLDERS) await this.bundles.prune(lease, folder);
    this.bundles.forget(lease);
    this.freezing.forget(lease);
  }

  async settled(): Promise<void> {
    await Promise.all([...this.schedules.values()].map(({ taking }) => taking?.done));
  }

  /** If the pods went before their first snapshot, the lease hands on the one that it started from. */
  private async fallBackToGiven(lease: LeaseRecord): Promise<void> {
    const { journal, clock } = this.deps;
    await this.bundles.keepGiven(journal.find(lease) ?? lease);
    const { snapshot, earlier } = journal.find(lease) ?? lease;
    if (snapshot === undefined && earlier?.attempt === 0)
      journal.recordSnapshot(lease, { kind: "unsaved", takenAt: Math.floor(clock.now() / 1000) }, false);
  }

  /** Takes one snapshot. Returns undefined if no safe moment came, or if a file changed during the copy. */
  private async take(
    given: LeaseRecord,
    places: PodRanks,
    limit: StallTimeout,
    options: TakeOptions = {},
  ): Promise<StoredSnapshot | undefined> {
    const { journal } = this.deps;
    const lease = { ...given, ...journal.find(given) };
    // Pods whose files are being restored for the next attempt have nothing new to copy.
    const isBetween = !lease.steps.has("started") && lease.savedAttempt === lease.attempt - 1;
    if (lease.key === undefined || isBetween || places.every((rank) => rank === undefined)) return undefined;
    await this.bundles.keepGiven(lease);
    const schedule = this.scheduleOf(lease);
    const frozen = await this.freezing.freeze(lease, places, limit, { keep: schedule.unfinished });
    if (this.freezing.isStarting(lease)) schedule.waitingSince = undefined;
    // A background snapshot that has waited for a save to finish may find the commands ended, with the checkpoint to be skipped.
    if (options.background && frozen?.kind === "end" && (await this.deps.skipsFinalCheckpoint?.(lease)))
      return void (await this.freezing.thaw(lease, places, frozen));
    const earlier = frozen?.commit ?? (places.includes(undefined) ? undefined : schedule.unfinished);
    // No restart resumes from a snapshot of these kinds, so the one before it must be completed first.
    const needsEarlier =
      frozen === undefined || frozen.kind === "cut" || frozen.kind === "unsaved" || options.skipsCheckpoint;
    if (earlier !== undefined && needsEarlier && !options.mayLackCheckpoint)
      await this.copy(lease, { places, limit, frozen: earlier });
    const taken =
      frozen && (await this.copy(lease, { ...options, places, limit, frozen }, options.background));
    if (earlier !== undefined && !needsEarlier && taken !== undefined && earlier.hold !== frozen.hold)
      await this.freezing.thaw(lease, places, earlier);
    return taken;
  }

  /** Copies frozen files and thaws them. A commit stays frozen if its copy fails, so that the next snapshot can repeat it. */
  private async copy(
    lease: LeaseRecord,
    job: CopyJob,
    background?: BackgroundSnapshot,
  ): Promise<StoredSnapshot | undefined> {
    const { clock, intervalMs, onCopied } = this.deps;
    const { frozen, places, limit } = job;
    const [schedule, began, budgets] = [this.scheduleOf(lease), clock.now(), scratchBudgetsOf(frozen)];
    let bytes = 0;
    const onReceived = (more: number): void => {
      bytes += more;
    };
    const pass = (scratchBytes?: number, signal = limit.signal): Promise<StoredSnapshot | undefined> =>
      copySnapshot(
        lease,
        { ...job, scratchBytes, onReceived, limit: { signal, touch: () => limit.touch() } },
        this.bundles,
        this.deps,
      );
    const hurry = budgets.length > 0 && !frozen.hasEnded ? background?.hurry.signal : undefined;
    const stopServing = background ? this.serveCommits(lease, job, background) : undefined;
    let staysFrozen = false;
    schedule.copying = frozen;
    schedule.unfinished = undefined;
    try {
      if (hurry === undefined) for (const budget of budgets) await pass(budget);
      const taken = await pass(undefined, hurry && AbortSignal.any([limit.signal, hurry]));
      const tookMs = clock.now() - began;
      const pausedMs = Math.max(0, ...frozen.moments.map((moment) => moment?.pausedMs ?? 0));
      const rest = Math.max(
        Math.min(MAX_COPY_COOLDOWN_MS, tookMs * (1 / MAX_COPY_TIME_FRACTION - 1)),
        pausedMs * (1 / MAX_PAUSED_FRACTION - 1) - tookMs,
      );
      schedule.dueAt = clock.now() + Math.max(intervalMs, rest);
      schedule.earlyAt = Math.max(schedule.earlyAt, clock.now() + rest);
      if (taken === undefined) return undefined;
      schedule.waitingSince = undefined;
      const scratchBytes = frozen.moments.reduce((sum, moment) => sum + (moment?.scratchBytes ?? 0), 0);
      onCopied?.(lease, { seconds: tookMs / 1000, bytes, scratchBytes });
      return taken;
    } catch (error) {
      staysFrozen = frozen.kind === "commit" && !frozen.hasEnded;
      schedule.waitingSince ??= began;
      if (!hurry?.aborted || limit.signal.aborted) throw error;
      staysFrozen = true;
      schedule.unfinished = frozen;
      return await pass(FIRST_SCRATCH_BYTES);
    } finally {
      if (!staysFrozen) await this.freezing.thaw(lease, places, frozen);
      await stopServing?.();
      schedule.copying = undefined;
    }
  }

  /** Freezes the files for each commit that arrives during a copy, until the returned function is called. */
  private serveCommits(
    lease: LeaseRecord,
    { places, frozen, limit }: CopyJob,
    background: BackgroundSnapshot,
  ): () => Promise<void> {
    let queue = Promise.resolve();
    const serve = async (): Promise<void> => {
      if (!background.isCommitAsked || background.serveCommits === undefined) return;
      background.isCommitAsked = false;
      const held = await this.freezing.freeze(lease, places, limit, { keep: frozen, isOnlyForCommit: true });
      background.isCommitHeld ||= held !== undefined;
    };
    background.serveCommits = () => {
      queue = queue.then(serve).catch((error: unknown) => this.warn(lease, error));
    };
    background.serveCommits();
    return () => {
      background.serveCommits = undefined;
      return queue;
    };
  }

  /** Waits for the snapshot in progress, which has its own timeout, but not for its large scratch folders. */
  private async finished(lease: LeaseRef, onWaiting?: () => void): Promise<void> {
    const waiting = setInterval(() => onWaiting?.(), SNAPSHOT_STALL_TIMEOUT_MS);
    const { taking } = this.scheduleOf(lease);
    taking?.hurry.abort();
    await taking?.done;
    clearInterval(waiting);
  }

  /** Takes a snapshot, and returns any error instead of throwing it. */
  private async tryToTake(
    lease: LeaseRecord,
    places: PodRanks,
    signal: AbortSignal,
    { onMoved, background }: TakeOptions & { readonly onMoved?: (() => void) | undefined },
  ): Promise<unknown> {
    // An agent sends nothing while it scans the inputs for changes, so allow an extra millisecond per file.
    const limit = new StallTimeout(
      signal,
      SNAPSHOT_STALL_TIMEOUT_MS + (lease.envelope.inputFiles ?? 0),
      onMoved,
    );
    try {
      return void (await this.take(lease, places, limit, { background }));
    } catch (error) {
      this.deps.health.note(error);
      if (!signal.aborted) this.warn(lease, error);
      return error;
    } finally {
      limit.end();
    }
  }

  private scheduleOf(lease: LeaseRef): SnapshotSchedule {
    const dueAt = this.deps.clock.now() + this.deps.intervalMs;
    const schedule = this.schedules.get(leaseName(lease)) ?? { dueAt, earlyAt: 0 };
    this.schedules.set(leaseName(lease), schedule);
    return schedule;
  }

  private warn({ taskId, index }: LeaseRef, error: unknown): void {
    this.deps.log.warn({ taskId, index, error: errorFields(error) }, "snapshot-not-taken");
  }
}
