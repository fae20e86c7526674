/** A pod that Kubernetes evicts with a grace period keeps its rank until the daemon has copied its last checkpoint. */
import type { PodJson } from "../api/kubernetes-api.ts";
import { names } from "../objects/names.ts";
import type { Worker } from "./active-ranks.ts";
import { containerStatusOf, hasEnded, rankOf } from "./pods.ts";

/** The grace period with which the daemon deletes a pod that it no longer needs, in seconds. */
export const DELETE_GRACE_SECONDS = 1;

const hasEvictionGracePeriod = ({ metadata }: PodJson): boolean =>
  (metadata?.deletionGracePeriodSeconds ?? 0) > DELETE_GRACE_SECONDS;

/**
 * Tells whether a worker is being evicted. The agent's report counts too, because the agent learns first when the kubelet
 * ends a pod without deleting it, as in a machine shutdown.
 */
export const isEvicted = ({ pod, state }: Worker): boolean =>
  pod !== undefined && state !== undefined && (hasEvictionGracePeriod(pod) || state.reason === "evicted");

/** Tells whether the scheduler has deleted a pod for one of higher priority. The condition alone only announces that. */
export const isPreempted = ({ metadata, status }: PodJson): boolean =>
  metadata?.deletionGracePeriodSeconds !== undefined &&
  (status?.conditions ?? []).some(
    ({ type, status, reason }) =>
      type === "DisruptionTarget" && status === "True" && reason === "PreemptionByScheduler",
  );

/** Presents evicted pods as live while their files can still be read, and hides their replacements. */
export function retainEvicted(pods: readonly PodJson[], holdsWork: (podUid: string) => boolean): PodJson[] {
  const retained = pods.filter(
    (pod) =>
      hasEvictionGracePeriod(pod) &&
      !hasEnded(pod.status?.phase) &&
      containerStatusOf(pod, names.helper)?.state?.running !== undefined &&
      holdsWork(pod.metadata?.uid ?? ""),
  );
  const ranks = new Set(retained.map(rankOf));
  return [...pods.filter((pod) => !ranks.has(rankOf(pod))), ...retained.map(withoutDeletionTimestamp)];
}

function withoutDeletionTimestamp(pod: PodJson): PodJson {
  const { deletionTimestamp: _, ...metadata } = pod.metadata ?? {};
  return { ...pod, metadata };
}
