import type { V1OwnerReference } from "@kubernetes/client-node";
import { reloadingKubeconfig } from "./api/kubeconfig.ts";
import { KubernetesApi } from "./api/kubernetes-api.ts";

const API_TIMEOUT_MS = 10_000;

/** Returns a function that reads `node.yaml` from a Secret through the API. The mounted file can lag by up to two minutes. */
export function settingsSecretOf(
  secret: string,
  kubeconfig: string | undefined,
): (signal: AbortSignal) => Promise<string> {
  const api = new KubernetesApi(reloadingKubeconfig(kubeconfig), API_TIMEOUT_MS);
  const path = `/api/v1/namespaces/${secret.replace("/", "/secrets/")}`;
  return async (signal) => {
    const { data } = await api.get<{ data?: Record<string, string> }>(path, signal);
    return Buffer.from(data?.["node.yaml"] ?? "", "base64").toString();
  };
}

/**
 * Returns an owner reference to the chart's ClusterRole, which is named like the Secret, so that Kubernetes deletes
 * dependent objects after `helm uninstall`. The daemon cannot clean up itself, because it loses its permissions first.
 * Without Helm, the list is empty.
 */
export async function helmOwnerReferences(
  api: KubernetesApi,
  secret: string | undefined,
  signal: AbortSignal,
): Promise<V1OwnerReference[]> {
  const name = secret?.split("/")[1];
  if (name === undefined) return [];
  const apiVersion = "rbac.authorization.k8s.io/v1";
  return api.get<{ metadata: { uid: string } }>(`/apis/${apiVersion}/clusterroles/${name}`, signal).then(
    ({ metadata: { uid } }) => [{ apiVersion, kind: "ClusterRole", name, uid }],
    () => [],
  );
}
