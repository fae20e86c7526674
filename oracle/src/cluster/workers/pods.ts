import type { V1ContainerStatus } from "@kubernetes/client-node";
import type { AsJson, PodJson } from "../api/kubernetes-api.ts";
import { names } from "../objects/names.ts";

const COMPLETION_INDEX_KEY = "batch.kubernetes.io/job-completion-index";
type ContainerStatusJson = AsJson<V1ContainerStatus>;

/** A worker's rank, which the Job writes into its pod. */
export function rankOf({ metadata }: PodJson): number {
  return Number(
    metadata?.annotations?.[COMPLETION_INDEX_KEY] ?? metadata?.labels?.[COMPLETION_INDEX_KEY] ?? -1,
  );
}

/** Tells whether a pod has not ended and is not being deleted. */
export function isLive({ metadata, status }: PodJson): boolean {
  return metadata?.deletionTimestamp === undefined && !hasEnded(status?.phase);
}

export function hasEnded(phase: string | undefined): boolean {
  return phase === "Failed" || phase === "Succeeded";
}

/** Returns the newest pod of each rank, and prefers live ones. */
export function podsByRank(pods: readonly PodJson[], workers: number): (PodJson | undefined)[] {
  const newest: (PodJson | undefined)[] = Array.from({ length: workers });
  for (const pod of pods) {
    const rank = rankOf(pod);
    if (!(rank >= 0 && rank < workers)) continue;
    const other = newest[rank];
    if (other === undefined || podPreferenceScore(pod) > podPreferenceScore(other)) newest[rank] = pod;
  }
  return newest;
}

function podPreferenceScore(pod: PodJson): number {
  return (isLive(pod) ? 1e15 : 0) + Date.parse(pod.metadata?.creationTimestamp ?? "1970-01-01");
}

/** One container of a pod, as its kubelet last reported it. */
export function containerStatusOf(pod: PodJson, wanted: string): ContainerStatusJson | undefined {
  return pod.status?.containerStatuses?.find(({ name }) => name === wanted);
}

/** Tells whether the agent's container is running, so that it can be reached. */
export function hasRunningAgent(pod: PodJson): boolean {
  return isLive(pod) && containerStatusOf(pod, names.helper)?.state?.running !== undefined;
}

/** Tells whether a pod is scheduled, but the kubelet has not yet reported the start of the agent's container. */
export function isStarting(pod: PodJson): boolean {
  const { running, terminated } = containerStatusOf(pod, names.helper)?.state ?? {};
  return isLive(pod) && pod.spec?.nodeName !== undefined && (running ?? terminated) === undefined;
}

/** Tells whether the agent's container will never run, for example because it started before the agent's binary was copied. */
export function hasFailedToStart(pod: PodJson): boolean {
  const { running, terminated } = containerStatusOf(pod, names.helper)?.state ?? {};
  if (terminated !== undefined) return ["StartError", "ContainerCannotRun"].includes(terminated.reason ?? "");
  return running === undefined && containerStatusOf(pod, names.prepare)?.state?.terminated !== undefined;
}
