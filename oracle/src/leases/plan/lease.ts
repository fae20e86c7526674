/**
 * The entry point of the lease planner. From what the chain, the journal and the cluster say about a lease, it returns one
 * action, a reason to wait, or `done`. It performs no I/O: `leases/actions.ts` carries out its decisions. This file covers
 * the start and the end of a lease, and `run.ts` covers the time while an attempt is running.
 */

import { cacheBytesOf, loadingSeconds } from "@dekuper/protocol";
import type { ChainLease } from "../../chain/leases.ts";
import type { ChainTimeSeconds, JournalFacts, LeaseFacts, ObservedLease } from "./facts.ts";
import { abortPlan, actionPlan, DONE_PLAN, type Plan, stopPlan, waitPlan } from "./plan.ts";
import {
  abortForLostPod,
  canRunWithFewerWorkers,
  currentStopCause,
  MAX_FAILED_RESTARTS,
  planRun,
  planStopWithMissingWorker,
} from "./run.ts";

/** How long the node waits after an order for the pods to start. */
export const START_TIMEOUT_SECONDS = 600;
/** How long it waits for the task's key. That leaves time to end the lease on the chain within its first minute. */
export const KEY_TIMEOUT_SECONDS = 45;
/**
 * A consumer sends the key only once its own RPC shows the order, which may take longer on a slow chain. It says so every
 * five seconds, and the node keeps waiting until it has been silent for this long.
 */
export const CONSUMER_SILENCE_SECONDS = 20;
/** How long the cluster may keep refusing an ordered lease's pods before the node aborts the lease. */
export const POD_REFUSAL_TIMEOUT_SECONDS = 30;
/** How long after a quote expires a chain reorganization may still bring back an order that has disappeared. */
export const REORG_WINDOW_SECONDS = 60;

/**
 * Decides the next safe action for an ordered lease. It is a pure function of the current state, so it reaches the same
 * decision again after a crash between any two actions.
 */
export function planLease(facts: LeaseFacts, now: ChainTimeSeconds): Plan {
  const { chain, record } = facts;
  if (hasIdleEvictedPod(facts)) return actionPlan("dismiss");
  if (record.keepsUntil !== undefined)
    return shouldKeepPodsWarm(facts, now) ? waitPlan("kept") : actionPlan("unkeep");
  if (record.result !== undefined || record.left !== undefined) return planEnd(facts);
  if (isOverOnChain(chain, record)) return abortPlan(chain.kind === "over" ? "lease-over" : "order-vanished");
  return record.steps.has("started") ? planRun(facts, now) : planStart(facts, now);
}

/**
 * Tells whether an evicted pod is needlessly occupying its machine: between attempts, while paused for a move, or while
 * waiting for the next run.
 */
function hasIdleEvictedPod({ record, cluster }: LeaseFacts): boolean {
  if (!cluster.isReachable || !cluster.lease?.workers.some(({ isEvicted }) => isEvicted)) return false;
  const isPaused = record.pause?.sentAt !== undefined && record.savedAttempt === record.attempt;
  return isPaused || record.keepsUntil !== undefined || !record.steps.has("started");
}

/** Tells whether the lease is over, or a reorg has removed its order for good. */
function isOverOnChain(chain: ChainLease, { quote }: Pick<JournalFacts, "quote">): boolean {
  if (chain.kind === "over") return true;
  return chain.kind === "absent" && chain.at > (quote?.expiry ?? 0) + REORG_WINDOW_SECONDS;
}

/** Tells whether the pods of a finished run should still stay warm for another run. */
function shouldKeepPodsWarm(facts: LeaseFacts, now: ChainTimeSeconds): boolean {
  const { chain, record, cluster } = facts;
  const isLost = cluster.isReachable && (cluster.lease?.stage ?? "gone") === "gone";
  return (
    now < (record.keepsUntil ?? 0) &&
    !isLost &&
    !isOverOnChain(chain, record) &&
    currentStopCause(facts, now) === undefined
  );
}

/** Plans the end of a lease whose commands are over: claim the final payment, then free the machines. */
function planEnd({ chain, record, cluster, node }: LeaseFacts): Plan {
  if (node.hasGuests) return waitPlan("guests");
  if (chain.kind === "hired" && !node.isCompleting)
    return node.maySign ? actionPlan("complete") : waitPlan("signing-stopped");
  if (!record.steps.has("torn_down")) {
    if (!cluster.isReachable) return waitPlan("cluster-unreachable");
    if (!node.keepFinishedPods || record.result === undefined || record.stopCause === "preempted")
      return actionPlan("tearDown");
    if (cluster.lease?.stage === "ended") return actionPlan("release");
  }
  return isOverOnChain(chain, record)
    ? DONE_PLAN
    : waitPlan(chain.kind === "unknown" ? "chain-unreadable" : "mined");
}

/** Tells whether the run has had an attempt before this one. */
export const isRestart = ({ attempt, round }: Pick<JournalFacts, "attempt" | "round">): boolean =>
  attempt > (round?.firstAttempt ?? 1);

/**
 * Returns an upper bound on the bytes that a worker decrypts before the first attempt, excluding restored snapshots.
 * Volumes may fill its whole storage.
 */
export function maxBytesLoadedAtStart({ envelope, key }: Pick<JournalFacts, "envelope" | "key">): number {
  const { mounts, resources, inputBytes } = envelope;
  const caches = key?.volumes === undefined ? 0 : cacheBytesOf(resources);
  return (mounts === undefined ? inputBytes : resources.storageMiB * 2 ** 20) + caches;
}

/** Decides the next action for a lease whose current attempt has not started yet. */
function planStart(facts: LeaseFacts, now: ChainTimeSeconds): Plan {
  const { chain, terms, record, cluster } = facts;
  const since = Math.max(record.hiredAt ?? 0, record.restartedAt ?? 0);
  const lease = cluster.isReachable ? cluster.lease : undefined;
  if (isRestart(record) && lease !== undefined && lease.stage !== "gone" && !lease.terminating) {
    // Earlier attempts may have written output, so a stop must still produce a result.
    const cause = currentStopCause(facts, now);
    if (cause !== undefined) return planStopWithMissingWorker(facts, lease, cause, now);
  }
  if (record.stopCause !== undefined) return abortPlan("stopped");
  if (terms !== undefined && now >= terms.endsAt) return abortPlan("stopped");
  if (terms !== undefined && now >= terms.fundedUntil) return abortPlan("out-of-money");
  if (facts.node.leadCause !== undefined) return stopPlan(facts.node.leadCause);
  const loading = record.key === undefined ? 0 : Math.floor(loadingSeconds(maxBytesLoadedAtStart(record)));
  const { consumerSilentFor = Number.POSITIVE_INFINITY } = facts.node;
  const isDeserted = now >= since + KEY_TIMEOUT_SECONDS && consumerSilentFor >= CONSUMER_SILENCE_SECONDS;
  const lacksKey = record.key === undefined || (facts.node.isStranded && !isRestart(record)); // here, or at a peer
  if (lacksKey && isDeserted) return abortPlan("no-key");
  const { copiedAgo = Number.POSITIVE_INFINITY } = facts.node; // restoring saved files may take hours
  if (now >= Math.max(since, now - copiedAgo) + START_TIMEOUT_SECONDS + loading)
    return abortPlan(record.key === undefined ? "no-key" : "not-started");
  if (chain.kind !== "hired") return waitPlan(chain.kind === "absent" ? "hire" : "chain-unreadable");
  // It is no refusal if the node is still making room by deleting the pods of contenders.
  const isCrowded = lease?.reason === "Unschedulable" || lease?.stage === "gone";
  const hasRoomSince = Math.max(since, (isCrowded && facts.node.clearedAt) || 0);
  return cluster.isReachable
    ? planWorkerStartup(facts, cluster.lease, now >= hasRoomSince + POD_REFUSAL_TIMEOUT_SECONDS)
    : waitPlan("cluster-unreachable");
}

/** Plans the creation of the pods and the start of the attempt. If `isLate` is set, a refusal by the cluster is final. */
function planWorkerStartup(
  { record, node }: LeaseFacts,
  lease: ObservedLease | undefined,
  isLate: boolean,
): Plan {
  if (lease === undefined) return actionPlan("prepare");
  const { stage, reason, terminating, attempt } = lease;
  if (stage === "gone") {
    if (isLate) return abortForLostPod(reason);
    return terminating ? waitPlan("workers") : actionPlan("tearDown");
  }
  const mayBegin = stage !== "pending" || (isRestart(record) && canRunWithFewerWorkers(record, lease));
  if (!mayBegin)
    return isLate && reason !== undefined ? abortPlan("pod-refused", reason) : waitPlan("workers");
  if (terminating) return waitPlan("workers");
  if (record.key === undefined) return stage === "ready" ? waitPlan("key") : actionPlan("tearDown");
  if (node.diskFull) return waitPlan("disk-full");
  if (!node.isLinked) return waitPlan("links");
  if (node.isGpuContested) return waitPlan("guests");
  // Some workers have started this attempt, but others are new. Starting them all together requires a new attempt.
  if ((stage === "ready" || stage === "pending") && attempt >= record.attempt)
    return record.strikes < MAX_FAILED_RESTARTS ? actionPlan("restart") : abortPlan("not-started");
  return actionPlan("run"); // even if the attempt has begun but is not in the journal yet
}
