/** A pod that Kubernetes evicts with a grace period keeps its rank until the daemon has copied its last checkpoint. */
import type { WirePod } from "../api/kubernetes-api.ts";
import { names } from "../objects/names.ts";
import type { Worker } from "./crew.ts";
import { containerOf, hasEnded, rankOf } from "./pods.ts";

/** The grace period with which the daemon deletes a pod that it no longer needs, in seconds. */
export const DISMISSAL_SECONDS = 1;

const hasNotice = ({ metadata }: WirePod): boolean =>
  (metadata?.deletionGracePeriodSeconds ?? 0) > DISMISSAL_SECONDS;

/**
 * Tells whether a worker is being evicted. The agent's report counts too, because the agent learns first when the kubelet
 * ends a pod without deleting it, as in a machine shutdown.
 */
export const isEvicted = ({ pod, state }: Worker): boolean =>
  pod !== undefined && state !== undefined && (hasNotice(pod) || state.reason === "evicted");

/** Presents evicted pods as live while their files can still be read, and hides their replacements. */
export function retainEvicted(pods: readonly WirePod[], holdsWork: (podUid: string) => boolean): WirePod[] {
  const retained = pods.filter(
    (pod) =>
      hasNotice(pod) &&
      !hasEnded(pod.status?.phase) &&
      containerOf(pod, names.helper)?.state?.running !== undefined &&
      holdsWork(pod.metadata?.uid ?? ""),
  );
  const ranks = new Set(retained.map(rankOf));
  return [...pods.filter((pod) => !ranks.has(rankOf(pod))), ...retained.map(asLive)];
}

function asLive(pod: WirePod): WirePod {
  const { deletionTimestamp: _, ...metadata } = pod.metadata ?? {};
  return { ...pod, metadata };
}
