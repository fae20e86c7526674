import { DekuperError, isDekuperError, type LeaseRef } from "@dekuper/protocol";
import { leaseName } from "../chain/leases.ts";
import type { LeaseObservation } from "../cluster/driver.ts";
import type { LeaseRecord, SnapshotKind, StoredBundle, StoredSnapshot } from "../journal/leases.ts";
import { currentOf, isSame } from "../journal/snapshots.ts";
import { SilenceLimit } from "../progress/silence.ts";
import type { Health } from "../service/health.ts";
import { errorFields } from "../service/log.ts";
import { type BundleDeps, Bundles, FOLDERS } from "./bundles.ts";
import { Freezing, type FreezingDeps, type Frozen } from "./freezing.ts";
import type { Places } from "./places.ts";

export type SnapshotDeps = BundleDeps &
  FreezingDeps & {
    readonly health: Pick<Health, "note">;
    /** Time between two snapshots, in milliseconds. A save may add one in between. */
    readonly intervalMs: number;
  };

/** Longest silence while a snapshot is taken, milliseconds. */
const SILENT_MS = 2 * 60_000;
/** Share of the time for copying, unless the pause after a copy would be longer than `MOST_PAUSE_MS`. */
const SHARE = 1 / 5;
const MOST_PAUSE_MS = 30_000;
/** A snapshot is overdue if the workers' files have waited this long for it, in milliseconds. */
export const OVERDUE_MS = 10 * 60_000;
/** Number of tries for the last checkpoint. */
const LAST_TRIES = 3;

/** Times are in Unix milliseconds. */
interface Schedule {
  dueAt: number;
  /** From then on, a save need not wait for `dueAt`. */
  earlyAt: number;
  /** The start of the first try that has brought no snapshot. */
  waitingSince?: number | undefined;
  taking?: { readonly stop: AbortController; readonly done: Promise<unknown> } | undefined;
  copying?: SnapshotKind | undefined;
}

/** Takes snapshots of all workers' files: in the background while the commands run, and once more after their end. */
export class Snapshots {
  private readonly deps: SnapshotDeps;
  private readonly schedules = new Map<string, Schedule>();
  private readonly freezing: Freezing;
  private readonly bundles: Bundles;

  constructor(deps: SnapshotDeps) {
    this.deps = deps;
    this.freezing = new Freezing(deps);
    this.bundles = new Bundles(deps);
  }

  /** Starts a snapshot in the background if one is due. */
  consider(lease: LeaseRecord, places: Places, signal: AbortSignal, news?: LeaseObservation["news"]): void {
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

  /** Returns since when a lease's files have waited for a snapshot, in Unix seconds, if that is too long. */
  overdueSince(lease: LeaseRef): number | undefined {
    const { waitingSince, copying } = this.schedules.get(leaseName(lease)) ?? {};
    const isOverdue =
      waitingSince !== undefined && !copying && this.deps.clock.now() - waitingSince >= OVERDUE_MS;
    return isOverdue ? Math.floor(waitingSince / 1000) : undefined;
  }

  /** Takes an attempt's last snapshot. Logs failures, and throws only `DISK_FULL`. */
  async save(lease: LeaseRecord, places: Places, signal: AbortSignal, onMoved?: () => void): Promise<void> {
    if (places.includes(undefined)) this.scheduleOf(lease).taking?.stop.abort(); // it may wait for the lost worker
    await this.finished(lease, onMoved); // the next one need not send the stored parts again
    const error = await this.tryToTake(lease, places, signal, onMoved);
    if (isDekuperError(error, "DISK_FULL")) throw error; // a restart would replace the only copy
  }

  /** `save` that throws the driver's errors. */
  async takeAll(lease: LeaseRecord, places: Places, limit: SilenceLimit): Promise<void> {
    await this.finished(lease, () => limit.touch());
    await this.take(lease, places, limit);
  }

  /** Takes the last snapshot, and returns the output as it was at the end. A checkpoint that cannot be read must not cost that. */
  async last(lease: LeaseRecord, places: Places, limit: SilenceLimit): Promise<StoredBundle | undefined> {
    await this.finished(lease, () => limit.touch());
    for (let tries = 1; ; tries++) {
      try {
        const taken = await this.take(lease, places, limit, tries === LAST_TRIES);
        return (taken ?? this.deps.journal.find(lease))?.output;
      } catch (error) {
        limit.signal.throwIfAborted();
        // On a full disk, the pods keep the files until there is room.
        if (isDekuperError(error, "DISK_FULL") || tries === LAST_TRIES) throw error;
        this.warn(lease, error);
      }
    }
  }

  /** Aborts the current snapshot. The next one continues where it broke off. */
  async interrupt(lease: LeaseRef, { sparesCommit = false } = {}): Promise<void> {
    const { taking, copying } = this.schedules.get(leaseName(lease)) ?? {};
    if (sparesCommit && copying === "commit") return;
    taking?.stop.abort(new DekuperError("TIMED_OUT", "The attempt is over."));
    await taking?.done;
  }

  /** Aborts the current snapshot before the pods are deleted or get other files, and deletes what it has left. */
  async stop(lease: LeaseRecord): Promise<void> {
    await this.interrupt(lease);
    this.schedules.delete(leaseName(lease));
    for (const folder of FOLDERS) await this.bundles.prune(lease, folder);
    this.bundles.forget(lease);
    this.freezing.forget(lease);
  }

  async settled(): Promise<void> {
    await Promise.all([...this.schedules.values()].map(({ taking }) => taking?.done));
  }

  /** Returns undefined if no instant has come, or a file has changed under its copy. */
  private async take(
    given: LeaseRecord,
    places: Places,
    limit: SilenceLimit,
    mayLackCheckpoint = false,
  ): Promise<StoredSnapshot | undefined> {
    const { journal, clock, intervalMs } = this.deps;
    const lease = { ...given, ...journal.find(given) };
    // Pods that are getting their files for the next attempt have nothing newer.
    const isBetween = !lease.steps.has("started") && lease.savedAttempt === lease.attempt - 1;
    if (lease.key === undefined || isBetween || places.every((rank) => rank === undefined)) return undefined;
    await this.bundles.keepGiven(lease);
    const schedule = this.scheduleOf(lease);
    let frozen: Frozen | undefined;
    try {
      frozen = await this.freezing.freeze(lease, places, limit.signal);
      if (this.freezing.isStarting(lease)) schedule.waitingSince = undefined;
      if (frozen === undefined) return undefined;
      const began = clock.now();
      schedule.copying = frozen.kind;
      const taken = await this.copy(lease, places, frozen, limit, mayLackCheckpoint);
      const rest = Math.min(MOST_PAUSE_MS, (clock.now() - began) * (1 / SHARE - 1));
      schedule.dueAt = clock.now() + Math.max(intervalMs, rest);
      schedule.earlyAt = Math.max(schedule.earlyAt, clock.now() + rest);
      if (taken !== undefined) schedule.waitingSince = undefined;
      return taken;
    } finally {
      schedule.copying = undefined;
      await this.freezing.thaw(lease, places, AbortSignal.timeout(SILENT_MS / 2), frozen);
    }
  }

  private async copy(
    lease: LeaseRecord,
    places: Places,
    frozen: Frozen,
    limit: SilenceLimit,
    mayLackCheckpoint: boolean,
  ): Promise<StoredSnapshot | undefined> {
    const { journal, clock, stepsOf, log } = this.deps;
    const [takenAt, steps] = [Math.floor(clock.now() / 1000), stepsOf(lease)];
    const copies = await Promise.allSettled(
      FOLDERS.map((folder) => this.bundles.copy(lease, folder, places, frozen, limit)),
    );
    const [checkpoint, output] = copies.map((copy, at) => {
      if (copy.status === "fulfilled") return copy.value;
      if (FOLDERS[at] === "output" || !mayLackCheckpoint) throw copy.reason;
      return "void" as const;
    });
    if (output === "void" || (checkpoint === "void" && !frozen.hasEnded)) return undefined;
    const before = journal.find(lease) ?? lease;
    const current = currentOf(before);
    const taken: StoredSnapshot = {
      kind: checkpoint === "void" && frozen.kind !== "cut" ? "unsaved" : frozen.kind,
      takenAt,
      step: steps?.last ?? current.step,
      checkpoint: checkpoint === "void" ? undefined : checkpoint,
      output,
    };
    const hasNews = !isSame(taken, current);
    if (hasNews || frozen.hasEnded || taken.kind === "commit" || before.fallback !== undefined)
      journal.recordSnapshot(lease, taken, steps !== undefined && steps.last > steps.first);
    for (const folder of FOLDERS) {
      const { taskId, index } = lease;
      const { digest, size } = taken[folder] ?? {};
      if (digest !== undefined && digest !== current[folder]?.digest)
        log.info({ taskId, index, folder, digest, size, kind: taken.kind }, "snapshot-taken");
    }
    await this.bundles.supersede(before, steps?.last);
    return taken;
  }

  /** Waits for the snapshot that is being taken, which has a limit of its own. */
  private async finished(lease: LeaseRef, onWaiting?: () => void): Promise<void> {
    const waiting = setInterval(() => onWaiting?.(), SILENT_MS);
    await this.scheduleOf(lease).taking?.done;
    clearInterval(waiting);
  }

  /** Returns the error that has ended it. */
  private async tryToTake(
    lease: LeaseRecord,
    places: Places,
    signal: AbortSignal,
    onMoved?: () => void,
  ): Promise<unknown> {
    // An agent sends nothing while it looks for changed inputs, which may take a millisecond for each.
    const limit = new SilenceLimit(signal, SILENT_MS + (lease.envelope.inputFiles ?? 0), onMoved);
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

  private scheduleOf(lease: LeaseRef): Schedule {
    const dueAt = this.deps.clock.now() + this.deps.intervalMs;
    const schedule = this.schedules.get(leaseName(lease)) ?? { dueAt, earlyAt: 0 };
    this.schedules.set(leaseName(lease), schedule);
    return schedule;
  }

  private warn({ taskId, index }: LeaseRef, error: unknown): void {
    this.deps.log.warn({ taskId, index, error: errorFields(error) }, "snapshot-not-taken");
  }
}
