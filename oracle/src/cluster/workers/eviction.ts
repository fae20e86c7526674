/** A pod that Kubernetes deletes with notice remains its rank's worker until the daemon has copied its last save. */
import type { WirePod } from "../api/kubernetes-api.ts";
import { names } from "../objects/names.ts";
import type { Worker } from "./crew.ts";
import { containerOf, hasEnded, rankOf } from "./pods.ts";

/** The grace period with which the daemon deletes a pod that it no longer needs, in seconds. */
export const DISMISSAL_SECONDS = 1;

const hasNotice = ({ metadata }: WirePod): boolean =>
  (metadata?.deletionGracePeriodSeconds ?? 0) > DISMISSAL_SECONDS;

/** The agent knows first if the kubelet ends a pod without deleting it, as when its machine shuts down. */
export const isEvicted = ({ pod, state }: Worker): boolean =>
  pod !== undefined && state !== undefined && (hasNotice(pod) || state.reason === "evicted");

/** Presents the evicted pods whose files are still within reach as live, and hides their replacements. */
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
