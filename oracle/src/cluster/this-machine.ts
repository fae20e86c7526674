import { bootId } from "@dekuper/protocol/host";
import type { V1Node } from "@kubernetes/client-node";
import { reloadingKubeconfig } from "./api/kubeconfig.ts";
import { KubernetesApi } from "./api/kubernetes-api.ts";

/** Tells whether one of a cluster's kubelets runs on this process's kernel. Throws `CLUSTER_UNREACHABLE`. */
export async function includesThisMachine(kubeconfig: string, signal: AbortSignal): Promise<boolean> {
  const api = new KubernetesApi(reloadingKubeconfig(kubeconfig));
  const nodes = await api.list<V1Node>("/api/v1/nodes", {}, signal);
  return nodes.some(({ status }) => status?.nodeInfo?.bootID === bootId());
}
