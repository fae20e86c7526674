/**
 * Schedules the snapshots from which a run resumes after a failure. Each snapshot freezes the workers' files
 * (`freezing.ts`), copies the checkpoint and output folders to the node's disk (`bundles.ts`), and is only then recorded
 * in the journal. A snapshot that fails therefore leaves the previous one in place.
 */

import { DekuperError, isDekuperError, type LeaseRef } from "@dekuper/protocol";
import { leaseName } from "../base/lease-name.ts";
import { errorFields } from "../base/log.ts";
import type { LeaseObservation } from "../cluster/driver.ts";
import type { Health } from "../offers/availability/health.ts";
import type { LeaseRecord, SnapshotKind, StoredBundle, StoredSnapshot } from "../storage/journal/leases.ts";
import { currentSnapshotOf, hasSameBundles } from "../storage/journal/snapshots.ts";
import { BundleCopier, type BundleDeps, SNAPSHOT_FOLDERS } from "./bundles.ts";
import { FileFreezer, type FileFreezerDeps, type FrozenFiles } from "./freezing.ts";
import type { PodRanks } from "./places.ts";
import { StallTimeout } from "./progress/silence.ts";

export type SnapshotDeps = BundleDeps &
  FileFreezerDeps & {
    readonly health: Pick<Health, "note">;
    /** The time between snapshots, in milliseconds. A new checkpoint may trigger an extra snapshot in between. */
    readonly intervalMs: number;
  };

/** A snapshot is aborted if it makes no progress for this long. */
const SNAPSHOT_STALL_TIMEOUT_MS = 2 * 60_000;
/** The largest fraction of time spent copying snapshots, except that the cooldown after a copy is capped at `MAX_COPY_COOLDOWN_MS`. */
const MAX_COPY_TIME_FRACTION = 1 / 5;
const MAX_COPY_COOLDOWN_MS = 30_000;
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
  taking?: { readonly stop: AbortController; readonly done: Promise<unknown> } | undefined;
  copying?: SnapshotKind | undefined;
}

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
    if (schedule.taking !== undefined || (now < schedule.dueAt && !isEarly)) return;
    if (news !== undefined) schedule.earlyAt = now + intervalMs;
    schedule.dueAt = now + intervalMs;
    if (lease.snapshot?.kind !== "commit" || news === "save") schedule.waitingSince ??= now;
    const stop = new AbortController();
    const done = this.tryToTake(lease, places, AbortSignal.any([signal, stop.signal])).finally(() => {
      schedule.taking = undefined;
    });
    schedule.taking = { stop, done };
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
    const error = await this.tryToTake(lease, places, signal, onMoved);
    if (isDekuperError(error, "DISK_FULL")) throw error; // a restart would overwrite the only copy of the files
  }

  /** Takes an attempt's final snapshot like `save`, but throws the cluster driver's errors instead of logging them. */
  async takeAll(lease: LeaseRecord, places: PodRanks, limit: StallTimeout): Promise<void> {
    await this.finished(lease, () => limit.touch());
    await this.take(lease, places, limit);
  }

  /** Takes the run's final snapshot and returns its output bundle, even if the checkpoint cannot be read. */
  async last(lease: LeaseRecord, places: PodRanks, limit: StallTimeout): Promise<StoredBundle | undefined> {
    await this.finished(lease, () => limit.touch());
    for (let tries = 1; ; tries++) {
      try {
        const taken = await this.take(lease, places, limit, tries === FINAL_SNAPSHOT_TRIES);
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
    if (sparesCommit && copying === "commit") return;
    taking?.stop.abort(new DekuperError("TIMED_OUT", "The attempt is over."));
    await taking?.done;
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
    mayLackCheckpoint = false,
  ): Promise<StoredSnapshot | undefined> {
    const { journal, clock, intervalMs } = this.deps;
    const lease = { ...given, ...journal.find(given) };
    // Pods whose files are being restored for the next attempt have nothing new to copy.
    const isBetween = !lease.steps.has("started") && lease.savedAttempt === lease.attempt - 1;
    if (lease.key === undefined || isBetween || places.every((rank) => rank === undefined)) return undefined;
    await this.bundles.keepGiven(lease);
    const schedule = this.scheduleOf(lease);
    let frozen: FrozenFiles | undefined;
    try {
      frozen = await this.freezing.freeze(lease, places, limit.signal);
      if (this.freezing.isStarting(lease)) schedule.waitingSince = undefined;
      if (frozen === undefined) return undefined;
      const began = clock.now();
      schedule.copying = frozen.kind;
      const taken = await this.copy(lease, places, frozen, limit, mayLackCheckpoint);
      const rest = Math.min(MAX_COPY_COOLDOWN_MS, (clock.now() - began) * (1 / MAX_COPY_TIME_FRACTION - 1));
      schedule.dueAt = clock.now() + Math.max(intervalMs, rest);
      schedule.earlyAt = Math.max(schedule.earlyAt, clock.now() + rest);
      if (taken !== undefined) schedule.waitingSince = undefined;
      return taken;
    } finally {
      schedule.copying = undefined;
      await this.freezing.thaw(lease, places, AbortSignal.timeout(SNAPSHOT_STALL_TIMEOUT_MS / 2), frozen);
    }
  }

  private async copy(
    lease: LeaseRecord,
    places: PodRanks,
    frozen: FrozenFiles,
    limit: StallTimeout,
    mayLackCheckpoint: boolean,
  ): Promise<StoredSnapshot | undefined> {
    const { journal, clock, stepsOf, log } = this.deps;
    const [takenAt, steps] = [Math.floor(clock.now() / 1000), stepsOf(lease)];
    const copies = await Promise.allSettled(
      SNAPSHOT_FOLDERS.map((folder) => this.bundles.copy(lease, folder, places, frozen, limit)),
    );
    const [checkpoint, output] = copies.map((copy, at) => {
      if (copy.status === "fulfilled") return copy.value;
      if (SNAPSHOT_FOLDERS[at] === "output" || !mayLackCheckpoint) throw copy.reason;
      return "void" as const;
    });
    if (output === "void" || (checkpoint === "void" && !frozen.hasEnded)) return undefined;
    const before = journal.find(lease) ?? lease;
    const current = currentSnapshotOf(before);
    const taken: StoredSnapshot = {
      kind: checkpoint === "void" && frozen.kind !== "cut" ? "unsaved" : frozen.kind,
      takenAt,
      step: steps?.last ?? current.step,
      checkpoint: checkpoint === "void" ? undefined : checkpoint,
      output,
    };
    const hasNews = !hasSameBundles(taken, current);
    if (hasNews || frozen.hasEnded || taken.kind === "commit" || before.fallback !== undefined)
      journal.recordSnapshot(lease, taken, steps !== undefined && steps.last > steps.first);
    for (const folder of SNAPSHOT_FOLDERS) {
      const { taskId, index } = lease;
      const { digest, size } = taken[folder] ?? {};
      if (digest !== undefined && digest !== current[folder]?.digest)
        log.info({ taskId, index, folder, digest, size, kind: taken.kind }, "snapshot-taken");
    }
    await this.bundles.supersede(before, steps?.last);
    return taken;
  }

  /** Waits for the snapshot in progress, which has its own timeout. */
  private async finished(lease: LeaseRef, onWaiting?: () => void): Promise<void> {
    const waiting = setInterval(() => onWaiting?.(), SNAPSHOT_STALL_TIMEOUT_MS);
    await this.scheduleOf(lease).taking?.done;
    clearInterval(waiting);
  }

  /** Takes a snapshot, and returns any error instead of throwing it. */
  private async tryToTake(
    lease: LeaseRecord,
    places: PodRanks,
    signal: AbortSignal,
    onMoved?: () => void,
  ): Promise<unknown> {
    // An agent sends nothing while it scans the inputs for changes, so allow an extra millisecond per file.
    const limit = new StallTimeout(
      signal,
      SNAPSHOT_STALL_TIMEOUT_MS + (lease.envelope.inputFiles ?? 0),
      onMoved,
    );
    try {
      return void (await this.take(lease, places, limit));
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
