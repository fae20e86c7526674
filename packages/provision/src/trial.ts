import { clusterLayout, KubernetesError, patienceWith } from "@dekuper/kubernetes";
import { isDekuperError } from "@dekuper/protocol";

export interface Trial {
  /** Set if tasks must run without a user namespace: one line with the cause and the remedy. */
  readonly warning?: string;
}

/** The daemon's `runTrialPod`, which knows the shape of a task's pod. */
export type TrialPod = (options: {
  readonly kubeconfig: string;
  readonly agentImage: string;
  readonly newTimeLimit: (ms: number) => ReturnType<typeof patienceWith>;
  readonly signal: AbortSignal;
}) => Promise<{ readonly withoutUserNamespaces?: string | undefined }>;

/** Runs a pod of a task's shape on an embedded cluster. Throws `CLUSTER_FAILED` with the cause if no task could start there. */
export async function tryCluster(
  runTrialPod: TrialPod,
  stateDir: string,
  agentImage: string,
  signal?: AbortSignal,
): Promise<Trial> {
  const layout = clusterLayout(stateDir);
  const { withoutUserNamespaces } = await runTrialPod({
    kubeconfig: layout.kubeconfig,
    agentImage,
    newTimeLimit: (ms) => patienceWith(layout, ms),
    signal: signal ?? new AbortController().signal,
  }).catch((cause: Error) => {
    signal?.throwIfAborted();
    const remedy = isDekuperError(cause, "CLUSTER_REFUSED") ? ` ${remedyFor(stateDir)}` : "";
    throw new KubernetesError("CLUSTER_FAILED", `Kubernetes runs no task. ${cause.message}${remedy}`, {
      cause,
    });
  });
  if (withoutUserNamespaces === undefined) return {};
  return {
    warning: `Tasks run as user 1000 of this machine, without root or apt. ${withoutUserNamespaces}. ${remedyFor(stateDir)}`,
  };
}

const remedyFor = (stateDir: string): string =>
  `It needs Linux 5.19 with user namespaces, and ext4, XFS or Btrfs under ${stateDir}.`;
