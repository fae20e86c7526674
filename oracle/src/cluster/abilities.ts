import { randomBytes } from "node:crypto";
import { DekuperError, type Isolation, isolationClasses } from "@dekuper/protocol";
import type { V1APIResourceList } from "@kubernetes/client-node";
import { zeroAddress } from "viem";
import { asDekuperError, ignoreIfGone } from "./api/api-errors.ts";
import type { KubernetesApi } from "./api/kubernetes-api.ts";
import { POD_GROUP_API } from "./objects/job.ts";
import { LEASE_NAMESPACE_PREFIX, labels, MANAGED_BY, names } from "./objects/names.ts";
import { restrictedPodSettings, restrictedSecurityContext } from "./objects/pod.ts";

/** The operator address in the labels of test objects. No daemon has this address, so none treats them as its own. */
export const PROBE_OPERATOR_ADDRESS = zeroAddress;

const CLEANUP_TIMEOUT_MS = 10_000;

/**
 * Tests whether a lease's pods may run in a user namespace as their image's user, including root. The `restricted` Pod
 * Security Standard allows this from Kubernetes 1.35, and earlier with the feature gate
 * `UserNamespacesPodSecurityStandards`. The test briefly creates a namespace that enforces the standard, and submits a pod
 * to it as a dry run.
 */
export async function supportsUserNamespaces(
  api: KubernetesApi,
  agentImage: string,
  signal: AbortSignal,
): Promise<boolean> {
  const namespace = `${LEASE_NAMESPACE_PREFIX}trial-${randomBytes(4).toString("hex")}`;
  const account = {
    apiVersion: "v1",
    kind: "ServiceAccount",
    metadata: { name: names.serviceAccount, namespace },
  };
  const pod = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "dekuper-probe", namespace },
    spec: {
      ...restrictedPodSettings({ userNamespaces: true }, {}),
      containers: [{ name: "probe", image: agentImage, securityContext: restrictedSecurityContext }],
    },
  };
  try {
    await api.create(restrictedNamespace(namespace), signal);
    await api.create(account, signal);
    // An API server without user namespaces may drop the field instead of refusing it.
    return (await api.create(pod, signal, true)).spec.hostUsers === false;
  } catch (error) {
    if (asDekuperError(error, "try a pod").code === "CLUSTER_REFUSED") return false;
    throw error;
  } finally {
    // Use a separate signal so that cleanup survives Ctrl-C. If it fails, the next doctor run deletes the empty namespace.
    const until = AbortSignal.timeout(CLEANUP_TIMEOUT_MS);
    await api.delete(`/api/v1/namespaces/${namespace}`, undefined, until).catch(() => undefined);
  }
}

function restrictedNamespace(name: string) {
  const own = {
    [labels.managedBy]: MANAGED_BY,
    [labels.node]: PROBE_OPERATOR_ADDRESS,
    "pod-security.kubernetes.io/enforce": "restricted",
    "pod-security.kubernetes.io/enforce-version": "latest",
  };
  return { apiVersion: "v1", kind: "Namespace", metadata: { name, labels: own } };
}

/**
 * Checks whether the cluster supports gang scheduling, which places all pods of a group or none. It is off by default in
 * Kubernetes 1.37.
 */
export async function supportsGangScheduling(api: KubernetesApi, signal: AbortSignal): Promise<boolean> {
  const group = await api.get<V1APIResourceList>(`/apis/${POD_GROUP_API}`, signal).catch(ignoreIfGone);
  return group?.resources.some(({ name }) => name === "podgroups") === true;
}

/** Throws if the cluster cannot provide the ordered isolation. */
export function requireIsolation(isolation: Isolation, has: Isolation): void {
  if (isolationClasses.indexOf(isolation) <= isolationClasses.indexOf(has)) return;
  throw new DekuperError(
    "CLUSTER_REFUSED",
    `The order needs ${isolation} isolation; the cluster has ${has}.`,
    { details: { isolation, has } },
  );
}
