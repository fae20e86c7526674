import type { V1Container, V1PodSpec } from "@kubernetes/client-node";
import { ApiError } from "../../cluster/api/api-errors.ts";
import type { KubernetesApi } from "../../cluster/api/kubernetes-api.ts";
import { restrictedSecurityContext } from "../../cluster/objects/pod.ts";
import { type DoctorCheck, failed, passed } from "./report.ts";

/** Pods that a lease's namespace must refuse, each for a different reason. */
const forbiddenPodSpecs: Readonly<Record<string, (container: V1Container) => V1PodSpec>> = {
  "privileged pods": (container) => ({
    containers: [{ ...container, securityContext: { privileged: true } }],
  }),
  "pods in the machine's network": (container) => ({ hostNetwork: true, containers: [container] }),
  "pods that see the machine's processes": (container) => ({ hostPID: true, containers: [container] }),
  "pods that read the machine's files": (container) => ({
    containers: [container],
    volumes: [{ name: "host", hostPath: { path: "/" } }],
  }),
  "pods that run as root": (container) => ({
    containers: [
      { ...container, securityContext: { ...restrictedSecurityContext, runAsNonRoot: false, runAsUser: 0 } },
    ],
  }),
};

/**
 * Checks that the API server enforces the `restricted` Pod Security Standard. The result is valid only if no other policy
 * in `namespace` rejects the test pods.
 */
export async function checkPodSecurity(
  api: KubernetesApi,
  namespace: string,
  image: string,
  signal: AbortSignal,
): Promise<DoctorCheck> {
  const container = {
    name: "main",
    image,
    securityContext: { ...restrictedSecurityContext, runAsNonRoot: true },
  };
  const refusal = await whyPodRejected(api, namespace, { containers: [container] }, signal);
  if (refusal !== undefined)
    return failed(
      "pod security",
      `Not proved: the cluster refuses a harmless pod too: ${refusal}`,
      "Let pods into namespaces whose name begins with dkp-.",
    );
  const taken: string[] = [];
  for (const [kind, specOf] of Object.entries(forbiddenPodSpecs)) {
    if ((await whyPodRejected(api, namespace, specOf(container), signal)) === undefined) taken.push(kind);
  }
  return taken.length === 0
    ? passed("pod security", "The cluster enforces the restricted standard")
    : failed(
        "pod security",
        `The cluster accepts ${taken.join(", ")}`,
        "Turn on the PodSecurity admission plugin of the API server.",
      );
}

/** Asks why the cluster would refuse a pod, without creating it. Returns undefined if the cluster would accept it. */
async function whyPodRejected(
  api: KubernetesApi,
  namespace: string,
  spec: V1PodSpec,
  signal: AbortSignal,
): Promise<string | undefined> {
  const pod = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "dekuper-probe", namespace },
    spec: { automountServiceAccountToken: false, ...spec },
  };
  try {
    await api.create(pod, signal, true);
    return undefined;
  } catch (error) {
    if (error instanceof ApiError && (error.status === 403 || error.status === 422)) return error.message;
    throw error;
  }
}
