import type { PodJson } from "../api/kubernetes-api.ts";
import { names } from "../objects/names.ts";
import { activeWorkersOf, newestAttempt, type Worker } from "./active-ranks.ts";
import { isEvicted } from "./eviction.ts";
import { type AgentStateLookup, isWorkerLost, type LeaseObjects, workersOf } from "./observe.ts";
import { containerStatusOf, hasFailedToStart, hasRunningAgent, isLive } from "./pods.ts";
import { findStorageEviction, whyJobEnded } from "./reasons.ts";

/**
 * The Job controller counts failures of pods with this finalizer. Each failure delays the next pod, from 10
 * seconds up to 10 minutes.
 */
const JOB_TRACKING_FINALIZER = "batch.kubernetes.io/job-tracking";

/** Actions that a lease's workers need now. */
export interface RemediationPlan {
  /** Workers whose commands must stop, because another worker has failed, is lost or is evicted. */
  readonly toStop: readonly Worker[];
  /**
   * The stop reason during an eviction, when all workers can still checkpoint together. The default reason, `peer`, marks
   * a checkpoint in progress as suspect.
   */
  readonly stopReason?: "stopped";
  /** Unusable pods that must be replaced. */
  readonly toReplace: readonly PodJson[];
  /** Pods that could not start. The Job counts them as failures, so that it backs off. */
  readonly toRetry: readonly PodJson[];
  /** Pods that started successfully. Their Job finalizer is removed, so that a lost one is replaced without backoff. */
  readonly toTrust: readonly PodJson[];
}

const NO_REMEDIATION: RemediationPlan = { toStop: [], toReplace: [], toRetry: [], toTrust: [] };

/** Decides which workers to stop or replace. It depends only on the current state, so a restarted daemon decides the same. */
export function planRemediation(lease: LeaseObjects, stateOf: AgentStateLookup): RemediationPlan {
  const { namespace, job, pods } = lease;
  if (namespace.metadata?.deletionTimestamp !== undefined || whyJobEnded(job) !== undefined)
    return NO_REMEDIATION;
  const workers = workersOf(lease, stateOf);
  const live = workers.flatMap((worker) => (worker.pod !== undefined && isLive(worker.pod) ? [worker] : []));
  const hasEviction = activeWorkersOf(workers).some(isEvicted);
  return {
    ...(hasEviction && { stopReason: "stopped" }),
    toStop:
      hasEviction || hasAttemptFailed(workers) || findStorageEviction(pods)
        ? workers.filter(({ state }) => state?.phase === "running")
        : [],
    toReplace: live.flatMap((worker) => (isWorkerLost(worker) && worker.pod ? [worker.pod] : [])),
    // Leave a pod that cannot pull the agent's image: its status shows the error, and a new pod would fare no better.
    toRetry: live.flatMap(({ pod }) =>
      pod && hasFailedToStart(pod) && !containerStatusOf(pod, names.prepare)?.state?.waiting ? [pod] : [],
    ),
    toTrust: live.flatMap(({ pod, state }) =>
      state?.ready === true && pod?.metadata?.finalizers?.includes(JOB_TRACKING_FINALIZER) ? [pod] : [],
    ),
  };
}

/**
 * Tells whether the newest attempt can no longer succeed. All its workers had agents when it began, so a pod
 * without an agent is a replacement.
 */
function hasAttemptFailed(workers: readonly Worker[]): boolean {
  const attempt = newestAttempt(workers);
  return activeWorkersOf(workers).some(
    ({ pod, state }) =>
      pod === undefined ||
      !hasRunningAgent(pod) ||
      (state?.attempt === attempt && state.phase === "ended" && state.exitCode !== 0),
  );
}
