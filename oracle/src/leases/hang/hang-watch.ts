/** Gathers the evidence for `findHang` from a lease's workers and its other providers, and carries out what that decides. */

import {
  type Alert,
  type AnswerOf,
  type AttemptTime,
  endedBecause,
  type LeaseRef,
  type Member,
  MIN_HANG_SECONDS,
  type Standstill,
} from "@dekuper/protocol";
import type { Clock } from "../../base/clock.ts";
import { leaseName } from "../../base/lease-name.ts";
import { errorFields, type OracleLog } from "../../base/log.ts";
import type { ClusterDriver, LeaseObservation } from "../../cluster/driver.ts";
import type { LeaseJournal, LeaseRecord } from "../../storage/journal/leases.ts";
import type { AttemptTimes } from "../progress/attempt-times.ts";
import type { TaskDataStore } from "../task-data.ts";
import { isRunning } from "../waste/waste-watch.ts";
import {
  canRestart,
  DEFAULT_HANG_SECONDS,
  findHang,
  type Hang,
  type HangFacts,
  type HangSpec,
  mostTelling,
  standstillOf,
  stepWaitOf,
} from "./rules.ts";

export interface HangWatchDeps {
  readonly journal: Pick<LeaseJournal, "find" | "recordStop" | "recordHang">;
  readonly cluster: { find(lease: LeaseRef): LeaseObservation | undefined };
  readonly driver: Pick<ClusterDriver, "logStacks">;
  readonly taskData: Pick<TaskDataStore, "spec">;
  readonly times: Pick<AttemptTimes, "of">;
  readonly ask: (
    lease: LeaseRecord,
    member: Member,
    signal: AbortSignal,
  ) => Promise<Pick<AnswerOf<"link">, "standstill" | "hasFinished" | "end"> | undefined>;
  readonly clock: Pick<Clock, "now">;
  readonly log: Pick<OracleLog, "info" | "warn">;
  readonly onChange: () => void;
}

const REVIEW_INTERVAL_SECONDS = 3;
const REQUEST_TIMEOUT_MS = 15_000;
/** For how long after a restart or stop the consumer is told of its cause, and so are the other providers, which do the same. */
const VERDICT_LIFETIME_SECONDS = 45;

/** An agent counts whole looks, so a script may have ended this much later than it says. */
const LOOK_SECONDS = 5;
/** An agent needs some seconds to end a program that cannot exit, and then one more look to see that. */
const EXIT_WAIT_SECONDS = 30;

/** One attempt of a lease. Times are in Unix seconds. */
interface WatchedAttempt {
  readonly attempt: number;
  readonly watchedSince: number;
  dueAt: number;
  busy?: Promise<void> | undefined;
  spec?: HangSpec;
  alert?: Alert | undefined;
  /** The standstill that has ended this attempt or the one before, and until when the other providers hear of it. */
  verdict?: { readonly standstill: Standstill; readonly until: number } | undefined;
  isRestartDue?: boolean;
}

export class HangWatch {
  private readonly deps: HangWatchDeps;
  private readonly attempts = new Map<string, WatchedAttempt>();

  constructor(deps: HangWatchDeps) {
    this.deps = deps;
  }

  /** Reviews a lease in the background, if that is due. Call it regularly. */
  consider(record: LeaseRecord, signal: AbortSignal): void {
    const [name, now] = [leaseName(record), this.now()];
    const known = this.attempts.get(name);
    const watched: WatchedAttempt =
      known?.attempt === record.attempt
        ? known
        : { attempt: record.attempt, watchedSince: now, dueAt: 0, verdict: known?.verdict };
    this.attempts.set(name, watched);
    if (!this.isRunning(record) || !this.workersOf(record).every(({ standstill }) => standstill))
      watched.alert = undefined;
    else if (now >= watched.dueAt && !watched.isRestartDue)
      watched.busy ??= this.review(watched, record, signal)
        .catch((error: unknown) => {
          if (!signal.aborted) this.deps.log.warn({ lease: name, error: errorFields(error) }, "hang-unknown");
        })
        .finally(() => {
          watched.busy = undefined;
          watched.dueAt = Math.max(watched.dueAt, this.now() + REVIEW_INTERVAL_SECONDS);
        });
  }

  /**
   * A run that was stopped as stuck keeps its alert, which is the cause of its end. After a restart it stays a while,
   * because a short limit restarts the run before any client has asked.
   */
  alertsOf(record: LeaseRecord): Alert[] {
    const wasEnded = record.stopReason?.reason === "stuck" || this.recentVerdictOf(record) !== undefined;
    const alert = wasEnded ? record.hang?.alert : this.watchedOf(record)?.alert;
    return alert === undefined ? [] : [alert];
  }

  isRestartDue(record: LeaseRecord): boolean {
    return this.watchedOf(record)?.isRestartDue === true;
  }

  /** Returns what to tell the run's other providers. Those of other roles do not learn where this one's code is. */
  answerFor(record: LeaseRecord): Standstill | undefined {
    const standstill = this.recentVerdictOf(record) ?? this.standstillOf(record);
    return standstill && record.envelope.group !== undefined ? { ...standstill, places: [] } : standstill;
  }

  forget(lease: LeaseRef): void {
    this.attempts.delete(leaseName(lease));
  }

  async settled(): Promise<void> {
    await Promise.all([...this.attempts.values()].map(({ busy }) => busy));
  }

  private async review(watched: WatchedAttempt, record: LeaseRecord, signal: AbortSignal): Promise<void> {
    const { journal, taskData, log } = this.deps;
    if (record.key === undefined) return;
    watched.spec ??= await taskData.spec(record, record.key);
    const own = this.standstillOf(record);
    const isSuspect =
      own && own.seconds >= MIN_HANG_SECONDS && (!own.isOpaque || own.step?.isOverdue || own.exitSeconds);
    if (!isSuspect || watched.spec.isInteractive) {
      watched.alert = undefined;
      return;
    }
    const hang = findHang({
      limit: watched.spec.hang ?? DEFAULT_HANG_SECONDS,
      own,
      others: await this.askOthers(record, withTimeout(signal)),
      areRoles: record.envelope.group !== undefined,
    });
    const isNew = hang?.kind !== watched.alert?.kind;
    const since = watched.alert?.since ?? this.now() - (hang?.seconds ?? 0);
    const alert = hang && { kind: hang.kind, since, message: hang.message };
    watched.alert = alert;
    if (hang === undefined || alert === undefined || !(isNew || hang.action)) return;
    log.info({ lease: leaseName(record), kind: hang.kind, action: hang.action }, "lease-hangs");
    await this.writeToLog(record, hang, isNew, withTimeout(signal));
    if (hang.action === "exit") {
      watched.dueAt = this.now() + EXIT_WAIT_SECONDS;
      return;
    }
    // The run may have been stopped, or have moved on, in the meantime.
    const current = journal.find(record);
    if (!hang.action || current?.attempt !== watched.attempt || !this.standstillOf(current)) return;
    journal.recordHang(record, { alert, attempt: watched.attempt, step: this.timesOf(record)?.steps?.last });
    if (hang.action === "stop") journal.recordStop(record, "waste", endedBecause("stuck", "node"));
    watched.isRestartDue = hang.action === "restart";
    watched.verdict = { standstill: own, until: this.now() + VERDICT_LIFETIME_SECONDS };
    this.deps.onChange();
  }

  /** Leaves out those that have ended, because nobody can be waiting for their work. */
  private async askOthers(record: LeaseRecord, signal: AbortSignal): Promise<HangFacts["others"]> {
    const { members = [], envelope } = record;
    const answers = await Promise.allSettled(members.map((member) => this.deps.ask(record, member, signal)));
    const unheard = Math.max(0, (envelope.providers ?? 1) - 1 - members.length);
    return [
      ...Array<"unknown">(unheard).fill("unknown"),
      ...answers.flatMap((answer): HangFacts["others"] => {
        if (answer.status === "rejected" || answer.value === undefined) return ["unknown"];
        const { standstill, hasFinished, end } = answer.value;
        return hasFinished || end?.isFinal ? [] : [standstill ?? "working"];
      }),
    ];
  }

  /** The first worker's log gets the message, and one rank at each place writes its stack into its own worker's log. */
  private async writeToLog(
    record: LeaseRecord,
    hang: Hang,
    isNew: boolean,
    signal: AbortSignal,
  ): Promise<void> {
    const shown = isNew ? mostTelling(hang.places).map(({ ranks }) => ranks[0]) : [];
    const writes = this.workersOf(record).map(async ({ rank, standstill }, at) => {
      const ranks = (standstill?.ranks ?? []).map((one) => one.rank).filter((one) => shown.includes(one));
      const order = {
        ranks,
        ...(at === 0 && { notice: hang.message }),
        ...(hang.action === "exit"
          ? { exitSeconds: hang.seconds - LOOK_SECONDS }
          : hang.action && { hungAttempt: record.attempt }),
      };
      if (at === 0 || ranks.length > 0 || hang.action)
        await this.deps.driver.logStacks?.(record, rank, order, signal);
    });
    await Promise.allSettled(writes); // the alert does not depend on the log
  }

  private standstillOf(record: LeaseRecord): Standstill | undefined {
    const { spec, watchedSince = 0 } = this.watchedOf(record) ?? {};
    if (spec === undefined || !this.isRunning(record)) return undefined;
    const times: Partial<AttemptTime> = this.timesOf(record) ?? {};
    return standstillOf(
      this.workersOf(record).map(({ standstill }) => standstill),
      {
        step: stepWaitOf(times, watchedSince, this.now()),
        hasSteps: times.steps !== undefined,
        canRestart: canRestart(record, spec, times.steps?.last),
      },
    );
  }

  private recentVerdictOf(record: LeaseRecord): Standstill | undefined {
    const { verdict } = this.attempts.get(leaseName(record)) ?? {};
    return verdict && this.now() < verdict.until ? verdict.standstill : undefined;
  }

  private timesOf(record: LeaseRecord): AttemptTime | undefined {
    return this.deps.times.of(record).find(({ attempt }) => attempt === record.attempt);
  }

  private workersOf(record: LeaseRecord): LeaseObservation["workers"] {
    return this.deps.cluster.find(record)?.workers.filter(({ state }) => state === "running") ?? [];
  }

  private isRunning(record: LeaseRecord): boolean {
    return isRunning(record, this.deps.cluster.find(record));
  }

  private watchedOf(record: LeaseRecord): WatchedAttempt | undefined {
    const watched = this.attempts.get(leaseName(record));
    return watched?.attempt === record.attempt ? watched : undefined;
  }

  private now(): number {
    return Math.floor(this.deps.clock.now() / 1000);
  }
}

const withTimeout = (signal: AbortSignal): AbortSignal =>
  AbortSignal.any([signal, AbortSignal.timeout(REQUEST_TIMEOUT_MS)]);
