import type { LeaseFacts } from "./facts.ts";

/** How long a lease's new pods may find no machine before it counts as preempted, in seconds. */
export const UNSEEN_PREEMPTION_SECONDS = 15;

/**
 * Tells whether a lease must end because the owner needs its machines. One preempted pod ends all its workers. A lease
 * that is not interruptible treats such a pod like any other eviction, because its consumer has not accepted preemption.
 */
export function isLeasePreempted({ record, cluster }: Pick<LeaseFacts, "record" | "cluster">): boolean {
  if (!record.isInterruptible || !cluster.isReachable || cluster.lease === undefined) return false;
  const { isPreempted, stage, end, reason } = cluster.lease;
  const hasFinished = stage === "ended" && !end?.isEvicted && record.steps.has("started");
  if (isPreempted) return record.keepsUntil !== undefined || !hasFinished;
  // Pods that were preempted while the daemon was down leave no trace, except that their replacements find no machine.
  return stage === "pending" && reason === "Unschedulable" && cluster.pendingFor >= UNSEEN_PREEMPTION_SECONDS;
}
