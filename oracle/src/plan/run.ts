import { fewestOf, isAbsent, MAX_GRACE_SECONDS, savingSeconds } from "@dekuper/protocol";
import type { HiredLease } from "../chain/leases.ts";
import type { StopCause } from "../journal/leases.ts";
import type { LeaseFacts, RecordFacts, Seconds, SeenLease } from "./facts.ts";
import { isIdle } from "./idle.ts";
import { moneyOf } from "./money.ts";
import { planPause } from "./pause.ts";
import { act, leave, type Plan, stop, wait } from "./plan.ts";
import { CUT_OFF_SECONDS } from "./sites.ts";

/** Time after which missing pods count as lost, in seconds. */
export const MISSING_SECONDS = 5;
/** Time for the agents to report a started attempt, in seconds. */
export const NOTICE_SECONDS = 10;
/** How long the other workers wait for a lost one to be replaced, seconds. */
export const REPLACE_SECONDS = 300;
/** The same, if the cluster says that it cannot replace it, such as `Unschedulable`, or if the commands are to end anyway. */
export const IRREPLACEABLE_SECONDS = 60;
/** How long a run with a variable number of workers waits for a lost one, in seconds. A restart takes about as long. */
export const PATIENCE_SECONDS = 15;
/** The same, if the cluster says that it cannot replace it now. The lost pod may hold its machine for a moment. */
export const NO_ROOM_SECONDS = 3;
/** How long the node tries in vain to read the output of commands that have ended, seconds. */
export const UNREADABLE_SECONDS = 3_600;
/** How long a command that was told to end may take before it is told again, seconds. */
export const STOP_SECONDS = MAX_GRACE_SECONDS + 30;
/** Maximum number of consecutive restarts without progress: see `LeaseRecord.strikes`. */
export const MAX_STRIKES = 3;
/** Time before a lease's end in which the command must be over, seconds. */
const LAST_SECONDS = 300;

/** Decides the next step for a lease whose attempt has begun. */
export function planRun(facts: LeaseFacts, now: Seconds): Plan {
  const { record, cluster } = facts;
  if (!cluster.isReachable) return wait("cluster-unreachable");
  const { lease, missingFor, pendingFor } = cluster;
  if (lease === undefined) return missingFor < MISSING_SECONDS ? wait("workers") : planLost(record, lease);
  const { stage, reason, attempt } = lease;
  const cause = causeOf(facts, now);
  // The commands would fill their storage again, so they are not restarted.
  if (lease.diskFull === true && stage !== "ended")
    return planStopped(facts, lease, cause ?? "disk-full", now);
  if (lease.diskFull === true && record.stopCause === undefined) return stop(cause ?? "disk-full");
  const paused = planPause(record, lease, cause, now);
  if (paused !== undefined) return paused;
  if (stage === "pending" && !lease.terminating) {
    if (cause !== undefined) return planStopped(facts, lease, cause, now);
    const hasRoom = reason === undefined;
    if (
      pendingFor >= (hasRoom ? PATIENCE_SECONDS : NO_ROOM_SECONDS) &&
      isEnough(record, lease) &&
      mayRestart(record)
    )
      return act(record.savedAttempt === record.attempt ? "restart" : "save"); // the others change places
    return pendingFor < (hasRoom ? REPLACE_SECONDS : IRREPLACEABLE_SECONDS) ? wait("workers") : lost(reason);
  }
  const isBehind = stage !== "gone" && attempt < record.attempt;
  if (isBehind && now < (record.attemptAt ?? 0) + NOTICE_SECONDS) return wait("workers");
  if (stage === "ended" && !isBehind) return planEnded(facts, lease, cause);
  if (stage === "ready" && cause !== undefined && !lease.terminating)
    return planStopped(facts, lease, cause, now);
  if (stage !== "running" || lease.terminating) return planLost(record, lease);
  if (cause === undefined) {
    const plan = planRunning(record, lease, pendingFor);
    const { silence } = facts.node;
    if (plan.kind === "wait" && silence !== undefined && isIdle(silence)) return stop("idle");
    const isExtended = extensionOf(facts.terms, record) > (lease.extendedSeconds ?? 0);
    return plan.kind === "wait" && isExtended ? act("extend") : plan;
  }
  return now < (record.stopSentAt ?? 0) + STOP_SECONDS ? wait("workers") : stop(cause);
}

/** Returns the time that extensions have added since the run began, in seconds. */
export function extensionOf(terms: HiredLease | undefined, { round }: Pick<RecordFacts, "round">): number {
  return (terms?.extendedSeconds ?? 0) - (round?.extendedBefore ?? 0);
}

/** Returns why the commands must stop now: the consumer stopped them, they are no longer paid, or they wait for others in vain. */
export function causeOf({ record, terms, node }: LeaseFacts, now: Seconds): StopCause | undefined {
  const cutOff = now >= (node.cutOffAt ?? now) + CUT_OFF_SECONDS ? "cut-off" : undefined;
  return record.stopCause ?? (terms && stopCauseOf(terms, record, now)) ?? cutOff;
}

/**
 * Decides how to stop a run while a worker is missing. The result contains the others' output and the last
 * snapshot of the missing worker.
 */
export function planStopped(
  { record, cluster, node }: LeaseFacts,
  { stage, workers }: SeenLease,
  cause: StopCause,
  now: Seconds,
): Plan {
  if (record.stopCause === undefined) return stop(cause);
  if (workers.some(({ state }) => state === "running"))
    return now < (record.stopSentAt ?? 0) + STOP_SECONDS ? wait("workers") : stop(cause);
  if (node.diskFull) return wait("disk-full");
  // After a start of the daemon, the agents are unreachable for some seconds.
  const patience = workers.some(({ state }) => state === "ended") ? NOTICE_SECONDS : IRREPLACEABLE_SECONDS;
  const isEarly = stage === "pending" && cluster.isReachable && cluster.pendingFor < patience;
  return isEarly ? wait("workers") : act("seal");
}

/**
 * Decides for running commands. If a missing worker is back, all restart from a fresh checkpoint. If it does not
 * come back, the node ends the lease, so that the consumer does not pay for missing workers.
 */
function planRunning(record: RecordFacts, { workers, reason }: SeenLease, pendingFor: number): Plan {
  if (workers.every(({ place }) => place !== undefined)) return wait("running");
  const isBack = !workers.some(isAbsent) && mayRestart(record);
  if (!isBack && pendingFor < REPLACE_SECONDS) return wait("running");
  if (record.savedAttempt !== record.attempt) return act("save");
  return isBack ? act("restart") : lost(reason);
}

/** Tells whether a run can continue with the remaining workers. */
export function isEnough({ envelope }: Pick<RecordFacts, "envelope">, { workers }: SeenLease): boolean {
  const there = workers.filter((worker) => !isAbsent(worker)).length;
  return there < workers.length && there >= fewestOf(envelope);
}

/** Decides what to do after the loss of a worker. All commands start again, unless they were told to stop. */
function planLost(record: RecordFacts, lease: SeenLease | undefined): Plan {
  return mayRestart(record) && record.pause?.isFinal !== true ? act("restart") : lost(lease?.reason);
}

/** Decides the next step after all commands have ended. Restarts them if they failed after a new checkpoint, or in the middle of one. */
function planEnded(
  { record, cluster, node }: LeaseFacts,
  { end }: SeenLease,
  cause: StopCause | undefined,
): Plan {
  const { copiedAgo = Number.POSITIVE_INFINITY } = node;
  const isUnread = cluster.isReachable && Math.min(cluster.endedFor, copiedAgo) >= UNREADABLE_SECONDS;
  if (isUnread) return leave("output-unreadable");
  if (node.diskFull) return wait("disk-full");
  if (end?.isEvicted && (record.stopCause ?? record.run) === undefined) {
    if (cause !== undefined) return stop(cause);
    return act(record.savedAttempt === record.attempt ? "dismiss" : "save"); // from then on, the worker is lost
  }
  if ((end?.exitCode === 0 && record.stopCause === undefined) || record.run !== undefined) return act("seal");
  if (record.savedAttempt !== record.attempt) return act("save");
  const hasFailed =
    cause === undefined && end !== undefined && !end.outOfMemory && !end.timeLimit && !end.noGpu;
  const { checkpoint, resume, key, attempt, tornAttempt } = record;
  const hasProgress =
    (checkpoint !== undefined && checkpoint.digest !== resume) ||
    (tornAttempt === attempt && (checkpoint ?? key?.checkpoint) !== undefined);
  if (hasFailed && hasProgress && mayRestart(record)) return act("restart");
  return act(
    hasFailed && record.fallback !== undefined && record.trialAttempt === attempt ? "fallBack" : "seal",
  );
}

function mayRestart({ key, stopCause, strikes }: RecordFacts): boolean {
  return key !== undefined && stopCause === undefined && strikes < MAX_STRIKES;
}

export const lost = (reason = "PodDeleted") => leave("pod-lost", reason);

/** Why running commands must end now: they are not paid any longer. */
function stopCauseOf(terms: HiredLease, record: RecordFacts, now: Seconds): StopCause | undefined {
  const { order, envelope, hiredAt = terms.startedAt } = record;
  const { endsAt, paidUntil, extendedSeconds = 0 } = terms;
  const isStopped = endsAt < hiredAt + order.duration + extendedSeconds;
  // If a claim finds no money, the lease ends at the time of the claim. After a consumer's `stop` it ends at another time.
  if (isStopped && now >= endsAt) return endsAt === paidUntil ? "money" : "consumer";
  if (!isStopped && now >= endsAt - Math.floor((lastSeconds(record) + savingSeconds(envelope)) / 2))
    return "time";
  const { leaveAt } = moneyOf(terms, record);
  return leaveAt !== undefined && now >= leaveAt ? "money" : undefined;
}

/** Time before the end of a lease in which the command must be over, seconds: less for a very short lease. */
export function lastSeconds({ order, envelope }: Pick<RecordFacts, "order" | "envelope">): number {
  return Math.min(LAST_SECONDS, Math.floor(order.duration / 4)) + savingSeconds(envelope);
}
