/**
 * Decides whether a run hangs. A run is called stuck, and ended, only if every rank at every provider has certainly been
 * waiting. Where a wait cannot be told from work, only its overdue step is reported. A program that cannot exit is ended
 * alone, and the run goes on to its true outcome.
 */

import {
  type AttemptTime,
  describeRanks,
  formatSeconds,
  groupPlaces,
  isStepOverdue,
  MAX_PLACES,
  MIN_HANG_SECONDS,
  type Place,
  type Standstill,
  type TaskSpec,
} from "@dekuper/protocol";
import type { WorkerStandstill } from "../../cluster/observation.ts";
import type { LeaseRecord } from "../../storage/journal/leases.ts";
import { MAX_FAILED_RESTARTS } from "../plan/run.ts";

export const DEFAULT_HANG_SECONDS = 600;
/** The agent is certain of a wait only after it has asked the GPUs, which takes a few looks. */
const CERTAINTY_DELAY_SECONDS = 15;
/** Four places make a message that still fits into a chat. */
const MAX_PLACES_NAMED = 4;

export type HangSpec = Pick<TaskSpec, "hang" | "isInteractive" | "retries" | "restartCommand">;

export interface HangFacts {
  /** The task's `hang`: the seconds until a stuck run is ended, or 0 for never. */
  readonly limit: number;
  readonly own: Standstill;
  /** What the run's other providers or the task's other roles have answered. */
  readonly others: readonly (Standstill | "working" | "unknown")[];
  readonly areRoles: boolean;
}

export interface Hang {
  readonly kind: "stuck" | "step-overdue";
  readonly seconds: number;
  readonly message: string;
  readonly places: readonly Place[];
  /** Set once it is due. `exit` ends only the programs whose main script is over. */
  readonly action?: "restart" | "stop" | "exit" | undefined;
}

/** Returns the standstill of a lease's running workers, unless one of them makes progress. */
export function standstillOf(
  workers: readonly (WorkerStandstill | undefined)[],
  more: Pick<Standstill, "step" | "hasSteps" | "canRestart">,
): Standstill | undefined {
  if (workers.length === 0 || !workers.every((worker) => worker !== undefined)) return undefined;
  return join(workers.map(({ ranks = [], ...times }) => ({ ...times, ...more, places: groupPlaces(ranks) })));
}

/** Describes the wait for the next step. Steps from before `watchedSince` may have been missed. */
export function stepWaitOf(
  { pace, steps }: Pick<AttemptTime, "pace" | "steps">,
  watchedSince: number,
  now: number,
): Standstill["step"] {
  const silenceSince = (at: number): number => Math.max(0, now - Math.max(at, watchedSince));
  // A pace takes some seconds of training to measure, and without it no step is due.
  if (pace === undefined) return steps && { silentSeconds: silenceSince(steps.lastAt), isOverdue: false };
  if (!pace.isPerEpoch && pace.step >= (pace.total ?? Number.POSITIVE_INFINITY)) return undefined;
  const silentSeconds = silenceSince(pace.at);
  return { silentSeconds, isOverdue: isStepOverdue(pace, silentSeconds) };
}

/**
 * Tells whether a restart may get further. As after a crash, files outside `CHECKPOINT_DIR` count only if the task says that it
 * loads them. `step` is the last one that the attempt has logged.
 */
export function canRestart(
  {
    checkpoint,
    output,
    key,
    hang,
    round,
  }: Pick<LeaseRecord, "checkpoint" | "output" | "key" | "hang" | "round">,
  { retries, restartCommand }: HangSpec,
  step: number | undefined,
): boolean {
  const loadsOutput = (retries ?? restartCommand) !== undefined && (output ?? key?.output) !== undefined;
  if ((checkpoint ?? key?.checkpoint) === undefined && !loadsOutput) return false;
  if (hang === undefined || hang.attempt < (round?.firstAttempt ?? 1)) return true;
  return hang.step === undefined ? hang.count < MAX_FAILED_RESTARTS : (step ?? 0) > hang.step;
}

export function findHang({ limit, own, others, areRoles }: HangFacts): Hang | undefined {
  if (!areRoles && others.includes("working")) return undefined;
  const run = areRoles ? own : join([own, ...others.filter((other) => typeof other === "object")]);
  const { step, places, quietSeconds, isGpuBusy } = run;
  if (step !== undefined && step.silentSeconds < MIN_HANG_SECONDS) return undefined;
  if (own.exitSeconds) return findBlockedExit(own, run, limit);
  // Its provider ends a program that cannot exit, and the others may be waiting for just that.
  if (isIdleServer(run) || run.exitSeconds) return undefined;
  const hasSeveralRanks = places.reduce((sum, { ranks }) => sum + ranks.length, 0) > 1;
  // A role may be waiting for another one, for as long as that works.
  const othersIdleFor = Math.min(
    ...others.map((other) =>
      typeof other === "object" && !(areRoles && isIdleServer(other)) ? other.seconds : 0,
    ),
  );
  const blockedSeconds = Math.min(run.blockedSeconds, othersIdleFor);
  const patience = Math.max(MIN_HANG_SECONDS, run.isOpaque ? 0 : 2 * run.longestSeconds);
  const isQuiet = quietSeconds >= patience;
  // A lone process without steps may be meant to wait, and one with a busy GPU has nobody to deadlock with.
  const isStuck =
    isQuiet &&
    blockedSeconds >= patience - CERTAINTY_DELAY_SECONDS &&
    (hasSeveralRanks || (step !== undefined && !isGpuBusy));
  const seconds = step?.silentSeconds ?? run.seconds;
  const report = (kind: Hang["kind"], outlook: string): Hang => {
    const lead = `No ${step ? "step" : "progress"} for ${formatSeconds(seconds)}.`;
    return { kind, seconds, places, message: [lead, ...describePlaces(places), outlook].join(" ") };
  };
  if (!isStuck) {
    const isReported = step?.isOverdue && (isQuiet || run.seconds >= DEFAULT_HANG_SECONDS);
    return isReported ? report("step-overdue", "It may still be working, so it keeps running.") : undefined;
  }
  if (limit === 0) return report("stuck", "It keeps running, because the task has `hang: report`.");
  // Only the pace of its steps tells a deadlocked kernel from a long one.
  if (isGpuBusy && !step?.isOverdue)
    return report("stuck", "Its GPUs are busy, so it keeps running for now.");
  const plan = run.canRestart ? "restarts from its snapshot" : "saves and stops";
  if (blockedSeconds < limit)
    return report("stuck", `After ${formatSeconds(limit)} like this, the run ${plan}.`);
  return {
    ...report("stuck", `The run is stuck, so it ${plan}.`),
    action: run.canRestart ? "restart" : "stop",
  };
}

/** A thread that waits for requests shows a server only while no training is under way, because W&B and fsspec keep one too. */
const isIdleServer = ({ isServer, step }: Standstill): boolean => isServer === true && step === undefined;

/** `run` is the standstill of all providers. A script may also return and leave its work to a thread that serves or logs steps. */
function findBlockedExit(own: Standstill, run: Standstill, limit: number): Hang | undefined {
  const seconds = Math.min(own.exitSeconds ?? 0, run.seconds, run.step?.silentSeconds ?? Infinity);
  if (seconds < MIN_HANG_SECONDS || (own.isServer && !run.hasSteps)) return undefined;
  const isDue = limit > 0 && seconds >= limit;
  const outlook =
    limit === 0
      ? "It keeps running, because the task has `hang: report`."
      : `${isDue ? "It is" : `After ${formatSeconds(limit)} like this, it is`} ended with the script's own exit code.`;
  const lead = `The script has ended, but Python has not exited for ${formatSeconds(seconds)}.`;
  const message = [lead, ...describePlaces(own.places), outlook].join(" ");
  return { kind: "stuck", seconds, places: own.places, message, action: isDue ? "exit" : undefined };
}

function join(all: readonly Standstill[]): Standstill {
  const least = (of: (one: Standstill) => number): number => Math.min(...all.map(of));
  const steps = all.flatMap(({ step }) => step ?? []).sort((a, b) => a.silentSeconds - b.silentSeconds);
  const exiting = all.filter(({ exitSeconds }) => exitSeconds);
  const telling = exiting.length > 0 ? exiting : all;
  return {
    seconds: least(({ seconds }) => seconds),
    quietSeconds: least(({ quietSeconds }) => quietSeconds),
    blockedSeconds: least(({ blockedSeconds }) => blockedSeconds),
    // A worker that has waited for another one does not make the whole run's pauses any longer.
    longestSeconds: least(({ longestSeconds }) => longestSeconds),
    isGpuBusy: all.some(({ isGpuBusy }) => isGpuBusy),
    isOpaque: all.some(({ isOpaque }) => isOpaque),
    isServer: telling.some(({ isServer }) => isServer),
    exitSeconds: Math.max(0, ...exiting.map(({ exitSeconds = 0 }) => exitSeconds)),
    places: mostTelling(groupPlaces(telling.flatMap(({ places }) => places)), MAX_PLACES),
    hasSteps: all.some(({ hasSteps }) => hasSteps),
    step: steps[0],
    canRestart: all.every(({ canRestart }) => canRestart),
  };
}

/** Keeps the largest group and the smallest ones. */
export const mostTelling = (places: readonly Place[], count = MAX_PLACES_NAMED): Place[] =>
  places.filter((_, at) => at === 0 || at > places.length - count);

function describePlaces(places: readonly Place[]): string[] {
  return mostTelling(places).map(({ ranks, place, isStopped }) => {
    const [one, several] = isStopped ? ["is stopped by a signal", "are stopped by a signal"] : ["is", "wait"];
    return `${describeRanks(ranks)} ${ranks.length === 1 ? one : several} at ${place}.`;
  });
}
