/**
 * The planner's rules for a lease whose attempt has started: when to wait for a lost worker, restart, stop, or produce the
 * result. All workers always restart together. Both the wait for a lost worker and the number of restarts without progress
 * are limited, so that the consumer does not keep paying for a run that cannot advance.
 */

import { fewestOf, isAbsent, MAX_GRACE_SECONDS, savingSeconds } from "@dekuper/protocol";
import type { ActiveLease } from "../../chain/leases.ts";
import { PARTITION_TIMEOUT_SECONDS } from "../../peers/mesh/sites.ts";
import type { StopCause } from "../../storage/journal/leases.ts";
import type { ChainTimeSeconds, JournalFacts, LeaseFacts, ObservedLease } from "./facts.ts";
import { isIdle } from "./idle.ts";
import { billingDeadlinesOf } from "./money.ts";
import { planPause } from "./pause.ts";
import { abortPlan, actionPlan, type Plan, stopPlan, waitPlan } from "./plan.ts";

/** Time after which missing pods count as lost, in seconds. */
export const POD_LOST_AFTER_SECONDS = 5;
/** How long the pod agents have to report that an attempt has started. */
export const AGENT_REPORT_TIMEOUT_SECONDS = 10;
/** How long the other workers wait for a lost one to be replaced, seconds. */
export const POD_REPLACEMENT_WAIT_SECONDS = 300;
/**
 * How long to wait for a lost worker if the cluster cannot replace it (for example, `Unschedulable`), or if the run is
 * stopping anyway.
 */
export const UNSCHEDULABLE_WAIT_SECONDS = 60;
/** How long a run with a variable number of workers waits for a lost one, in seconds. A restart takes about as long. */
export const SCALE_DOWN_DELAY_SECONDS = 15;
/**
 * How long a run with a variable number of workers waits for a lost one that the cluster cannot replace right now. The
 * lost pod may still occupy its machine for a moment.
 */
export const FAST_SCALE_DOWN_DELAY_SECONDS = 3;
/** How long the node keeps trying to read the output of finished commands before it gives up. */
export const OUTPUT_READ_TIMEOUT_SECONDS = 3_600;
/** How long a command has to exit before it is told to stop again. */
export const STOP_RESEND_SECONDS = MAX_GRACE_SECONDS + 30;
/** Maximum number of consecutive restarts without progress: see `LeaseRecord.strikes`. */
export const MAX_FAILED_RESTARTS = 3;
/** How long before the end of a lease the command must have exited. */
const LEASE_END_MARGIN_SECONDS = 300;

/** Decides the next step for a lease whose attempt has begun. */
export function planRun(facts: LeaseFacts, now: ChainTimeSeconds): Plan {
  const { record, cluster } = facts;
  if (!cluster.isReachable) return waitPlan("cluster-unreachable");
  const { lease, missingFor, pendingFor } = cluster;
  if (lease === undefined)
    return missingFor < POD_LOST_AFTER_SECONDS ? waitPlan("workers") : planAfterWorkerLoss(record, lease);
  const { stage, reason, attempt } = lease;
  const cause = currentStopCause(facts, now);
  // The commands would fill their storage again, so they are not restarted.
  if (lease.diskFull === true && stage !== "ended")
    return planStopWithMissingWorker(facts, lease, cause ?? "disk-full", now);
  if (lease.diskFull === true && record.stopCause === undefined) return stopPlan(cause ?? "disk-full");
  const paused = planPause(record, lease, cause, now);
  if (paused !== undefined) return paused;
  if (stage === "pending" && !lease.terminating) {
    if (cause !== undefined) return planStopWithMissingWorker(facts, lease, cause, now);
    const hasCapacity = reason === undefined;
    if (
      pendingFor >= (hasCapacity ? SCALE_DOWN_DELAY_SECONDS : FAST_SCALE_DOWN_DELAY_SECONDS) &&
      canRunWithFewerWorkers(record, lease) &&
      mayRestart(record)
    )
      return actionPlan(record.savedAttempt === record.attempt ? "restart" : "save"); // save first, as the remaining workers get new ranks
    return pendingFor < (hasCapacity ? POD_REPLACEMENT_WAIT_SECONDS : UNSCHEDULABLE_WAIT_SECONDS)
      ? waitPlan("workers")
      : abortForLostPod(reason);
  }
  const isBehind = stage !== "gone" && attempt < record.attempt;
  if (isBehind && now < (record.attemptAt ?? 0) + AGENT_REPORT_TIMEOUT_SECONDS) return waitPlan("workers");
  if (stage === "ended" && !isBehind) return planAfterExit(facts, lease, cause);
  if (stage === "ready" && cause !== undefined && !lease.terminating)
    return planStopWithMissingWorker(facts, lease, cause, now);
  if (stage !== "running" || lease.terminating) return planAfterWorkerLoss(record, lease);
  if (cause === undefined) {
    const plan = planRunning(record, lease, pendingFor);
    const { silence } = facts.node;
    if (plan.kind === "wait" && silence !== undefined && isIdle(silence)) return stopPlan("idle");
    if (plan.kind === "wait" && facts.node.isHung) return actionPlan("restart");
    const isExtended = runExtensionSeconds(facts.terms, record) > (lease.extendedSeconds ?? 0);
    return plan.kind === "wait" && isExtended ? actionPlan("extend") : plan;
  }
  return planRepeatedStop(facts, cause, now);
}

/** Tells whether a save must fit into the grace period, because nobody pays for more or the machines are needed. */
export const isStopUrgent = (
  cause: StopCause,
  terms: ActiveLease | undefined,
  now: ChainTimeSeconds,
): boolean =>
  ["preempted", "displaced", "disk-full"].includes(cause) ||
  now >= (terms?.endsAt ?? Number.POSITIVE_INFINITY);

/** Tells running commands to stop if they have not heard it lately, or if their stop has become urgent since. */
function planRepeatedStop({ record, terms }: LeaseFacts, cause: StopCause, now: ChainTimeSeconds): Plan {
  const { stopSentAt = 0 } = record;
  const isOutdated = isStopUrgent(cause, terms, now) && !isStopUrgent(cause, terms, stopSentAt);
  return now < stopSentAt + STOP_RESEND_SECONDS && !isOutdated ? waitPlan("workers") : stopPlan(cause);
}

/** Returns how many seconds the lease has been extended by since the current run began. */
export function runExtensionSeconds(
  terms: ActiveLease | undefined,
  { round }: Pick<JournalFacts, "round">,
): number {
  return (terms?.extendedSeconds ?? 0) - (round?.extendedBefore ?? 0);
}

/** Returns how long the current attempt's commands can still run at most. `duration` is the task's time limit. */
export function secondsToTimeLimit(
  record: JournalFacts,
  terms: ActiveLease | undefined,
  duration: number,
  now: ChainTimeSeconds,
): number {
  if (terms === undefined) return Number.POSITIVE_INFINITY;
  const ownEnd = (record.attemptAt ?? now) + duration + runExtensionSeconds(terms, record);
  return Math.min(ownEnd, terms.endsAt - leaseEndMarginSeconds(record)) - now;
}

/**
 * Returns why the commands must stop now, if they must: a stop request, the end of the paid time, a long partition from
 * the other providers, or the end of the group's lead.
 */
export function currentStopCause(
  { record, terms, node }: LeaseFacts,
  now: ChainTimeSeconds,
): StopCause | undefined {
  const cutOff = now >= (node.cutOffAt ?? now) + PARTITION_TIMEOUT_SECONDS ? "cut-off" : undefined;
  return record.stopCause ?? (terms && billingStopCause(terms, record, now)) ?? cutOff ?? node.leadCause;
}

/**
 * Decides how to stop a run while a worker is missing. The result contains the remaining workers' output and the last
 * snapshot of the missing worker.
 */
export function planStopWithMissingWorker(
  facts: LeaseFacts,
  { stage, workers }: ObservedLease,
  cause: StopCause,
  now: ChainTimeSeconds,
): Plan {
  const { record, cluster, node } = facts;
  if (record.stopCause === undefined) return stopPlan(cause);
  if (workers.some(({ state }) => state === "running")) return planRepeatedStop(facts, cause, now);
  if (node.diskFull) return waitPlan("disk-full");
  // After the daemon starts, the pod agents are unreachable for a few seconds.
  const patience =
    cause === "preempted" || workers.some(({ state }) => state === "ended")
      ? AGENT_REPORT_TIMEOUT_SECONDS
      : UNSCHEDULABLE_WAIT_SECONDS;
  const isEarly = stage === "pending" && cluster.isReachable && cluster.pendingFor < patience;
  return isEarly ? waitPlan("workers") : actionPlan("seal");
}

/**
 * Decides the next action while the commands are running. When a missing worker returns, all workers restart from a fresh
 * checkpoint. If it does not return, the node ends the lease, so that the consumer does not pay for missing workers.
 */
function planRunning(record: JournalFacts, { workers, reason }: ObservedLease, pendingFor: number): Plan {
  if (workers.every(({ place }) => place !== undefined)) return waitPlan("running");
  const isBack = !workers.some(isAbsent) && mayRestart(record);
  if (!isBack && pendingFor < POD_REPLACEMENT_WAIT_SECONDS) return waitPlan("running");
  if (record.savedAttempt !== record.attempt) return actionPlan("save");
  return isBack ? actionPlan("restart") : abortForLostPod(reason);
}

/** Tells whether a run can continue with the remaining workers. */
export function canRunWithFewerWorkers(
  { envelope }: Pick<JournalFacts, "envelope">,
  { workers }: ObservedLease,
): boolean {
  const there = workers.filter((worker) => !isAbsent(worker)).length;
  return there < workers.length && there >= fewestOf(envelope);
}

/** Decides what to do after the loss of a worker. All commands start again, unless they were told to stop. */
function planAfterWorkerLoss(record: JournalFacts, lease: ObservedLease | undefined): Plan {
  return mayRestart(record) && record.pause?.isFinal !== true
    ? actionPlan("restart")
    : abortForLostPod(lease?.reason);
}

/**
 * Decides the next action after all commands have exited. Restarts them if they failed while or after writing a new
 * checkpoint, or for lack of an input that they had deleted, or while the task has `retries` left.
 */
function planAfterExit(
  { record, cluster, node }: LeaseFacts,
  { end }: ObservedLease,
  cause: StopCause | undefined,
): Plan {
  const { copiedAgo = Number.POSITIVE_INFINITY } = node;
  const isUnread =
    cluster.isReachable && Math.min(cluster.endedFor, copiedAgo) >= OUTPUT_READ_TIMEOUT_SECONDS;
  if (isUnread) return abortPlan("output-unreadable");
  if (node.diskFull) return waitPlan("disk-full");
  if (end?.isEvicted && (record.stopCause ?? record.run) === undefined) {
    if (cause !== undefined) return stopPlan(cause);
    return actionPlan(record.savedAttempt === record.attempt ? "dismiss" : "save"); // after `dismiss`, the worker counts as lost
  }
  if ((end?.exitCode === 0 && record.stopCause === undefined) || record.run !== undefined)
    return actionPlan("seal");
  if (record.savedAttempt !== record.attempt) return actionPlan("save");
  const hasFailed =
    cause === undefined && end !== undefined && !end.outOfMemory && !end.timeLimit && !end.noGpu;
  const { checkpoint, resume, key, attempt, tornAttempt } = record;
  // The agents limit these restarts, and the command has not had its chance to make progress yet.
  if (hasFailed && end.awaitsInputs && key !== undefined) return actionPlan("restart");
  const hasProgress =
    (checkpoint !== undefined && checkpoint.digest !== resume) ||
    (tornAttempt === attempt && (checkpoint ?? key?.checkpoint) !== undefined);
  if (hasFailed && hasProgress && mayRestart(record)) return actionPlan("restart");
  if (hasFailed && record.fallback !== undefined && record.trialAttempt === attempt)
    return actionPlan("fallBack");
  const { used = 0, limit = 0 } = record.retries ?? {};
  return actionPlan(hasFailed && used < limit && key !== undefined ? "retry" : "seal");
}

function mayRestart({ key, stopCause, strikes }: JournalFacts): boolean {
  return key !== undefined && stopCause === undefined && strikes < MAX_FAILED_RESTARTS;
}

export const abortForLostPod = (reason = "PodDeleted") => abortPlan("pod-lost", reason);

/**
 * Returns why the lease's on-chain terms require a stop now: the consumer ended the lease, or its time or money is running
 * out.
 */
export function billingStopCause(
  terms: ActiveLease,
  record: JournalFacts,
  now: ChainTimeSeconds,
): StopCause | undefined {
  const { order, envelope, hiredAt = terms.startedAt } = record;
  const { endsAt, paidUntil, extendedSeconds = 0 } = terms;
  const isStopped = endsAt < hiredAt + order.duration + extendedSeconds;
  // A claim that finds no funds ends the lease exactly at `paidUntil`. Any other early end was the consumer's `stop`.
  if (isStopped && now >= endsAt) return endsAt === paidUntil ? "money" : "consumer";
  if (!isStopped && now >= endsAt - Math.floor((leaseEndMarginSeconds(record) + savingSeconds(envelope)) / 2))
    return "time";
  const { leaveAt } = billingDeadlinesOf(terms, record);
  return leaveAt !== undefined && now >= leaveAt ? "money" : undefined;
}

/**
 * Returns how many seconds before the end of a lease the command must have exited. The margin is smaller for very short
 * leases.
 */
export function leaseEndMarginSeconds({ order, envelope }: Pick<JournalFacts, "order" | "envelope">): number {
  return Math.min(LEASE_END_MARGIN_SECONDS, Math.floor(order.duration / 4)) + savingSeconds(envelope);
}
