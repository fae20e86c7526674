import { DekuperError } from "@dekuper/protocol";
import type { CoreV1Api } from "@kubernetes/client-node";
import type { Hex } from "viem";
import { coreOf } from "../core-api.ts";

/** A task's pod, as reported by its cluster. */
export interface ClusterPod {
  readonly namespace: string;
  readonly podName: string;
  readonly podUid: string;
}

/** Finds the pod of a task's worker by asking the cluster, not the daemon. */
export const podOf = (kubeconfig: string, taskId: Hex, rank = 0): Promise<ClusterPod> =>
  podIn(coreOf(kubeconfig), taskId, rank);

export async function podIn(cluster: CoreV1Api, taskId: Hex, rank = 0): Promise<ClusterPod> {
  const labelSelector = `dekuper.io/task=${taskId.slice(2, 18)},batch.kubernetes.io/job-completion-index=${rank}`;
  const { items } = await cluster.listPodForAllNamespaces({ labelSelector });
  // A pod that is being deleted may still exist beside its replacement.
  const metadata = items.find((pod) => pod.metadata?.deletionTimestamp === undefined)?.metadata;
  if (metadata === undefined)
    throw new DekuperError(
      "COMPONENT_FAILED",
      `The cluster has no pod for worker-${rank} of task ${taskId}.`,
    );
  const { namespace = "", name: podName = "", uid: podUid = "" } = metadata;
  return { namespace, podName, podUid };
}
