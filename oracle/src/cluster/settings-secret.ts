import { followKubeconfig } from "./api/kubeconfig.ts";
import { KubernetesApi } from "./api/kubernetes-api.ts";

const CALL_MS = 10_000;

/** Returns a function that reads `node.yaml` from a secret. The kubelet takes up to two minutes to bring a change into the pod's file. */
export function settingsSecretOf(
  secret: string,
  kubeconfig: string | undefined,
): (signal: AbortSignal) => Promise<string> {
  const api = new KubernetesApi(followKubeconfig(kubeconfig), CALL_MS);
  const path = `/api/v1/namespaces/${secret.replace("/", "/secrets/")}`;
  return async (signal) => {
    const { data } = await api.get<{ data?: Record<string, string> }>(path, signal);
    return Buffer.from(data?.["node.yaml"] ?? "", "base64").toString();
  };
}
