import type { V1Namespace, V1OwnerReference, V1Pod, V1ServiceAccount } from "@kubernetes/client-node";
import type { Address } from "viem";
import { podSchedulingFields } from "./for-sale.ts";
import { pullSecretsOf } from "./login.ts";
import { labels, MANAGED_BY, names } from "./names.ts";
import type { NetworkPolicy } from "./network-policies.ts";
import { type PodOptions, readOnlySecurityContext, restrictedPodSettings } from "./pod.ts";

export const CANARY_PORT = 18_080;
/** A canary ends by itself, so that none outlives a daemon that was killed. */
const CANARY_LIFETIME_SECONDS = 24 * 3_600;

export type CanaryOptions = Omit<PodOptions, "userNamespaces"> & { readonly node: Address };

export const canaryLabels = (node: Address): Record<string, string> => ({
  [labels.managedBy]: MANAGED_BY,
  [labels.node]: node.toLowerCase(),
  [labels.probe]: "canary",
});

export function renderCanaryNamespace(name: string, { node, owners = [] }: CanaryOptions): V1Namespace {
  const own = { ...canaryLabels(node), "pod-security.kubernetes.io/enforce": "restricted" };
  return { apiVersion: "v1", kind: "Namespace", metadata: { name, labels: own, ownerReferences: owners } };
}

/**
 * Renders the canaries' account and network policy. The policy admits everybody, because on a cluster that closes each
 * namespace by default, a worker would otherwise be blocked before its own policy is in force.
 */
export function renderCanaryAccess(namespace: string): [V1ServiceAccount, NetworkPolicy] {
  return [
    { apiVersion: "v1", kind: "ServiceAccount", metadata: { name: names.serviceAccount, namespace } },
    {
      apiVersion: "networking.k8s.io/v1",
      kind: "NetworkPolicy",
      metadata: { name: "open", namespace },
      spec: {
        podSelector: {},
        policyTypes: ["Ingress"],
        ingress: [{ ports: [{ protocol: "TCP", port: CANARY_PORT }] }],
      },
    },
  ];
}

/** Renders the listener of one machine. It requests nothing, so that it fits beside a task that takes the whole machine. */
export function renderCanary(
  namespace: Pick<V1OwnerReference, "name" | "uid">,
  machine: string,
  options: CanaryOptions,
): V1Pod {
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      generateName: "canary-",
      namespace: namespace.name,
      // Without these two, the pod would stop `kubectl drain` and Cluster Autoscaler.
      ownerReferences: [{ apiVersion: "v1", kind: "Namespace", ...namespace, controller: true }],
      annotations: { "cluster-autoscaler.kubernetes.io/safe-to-evict": "true" },
    },
    spec: {
      ...restrictedPodSettings({ userNamespaces: false }),
      ...pullSecretsOf(options),
      nodeName: machine,
      tolerations: podSchedulingFields(options).tolerations,
      restartPolicy: "Never",
      activeDeadlineSeconds: CANARY_LIFETIME_SECONDS,
      terminationGracePeriodSeconds: 1,
      containers: [
        {
          name: names.main,
          image: options.agentImage,
          imagePullPolicy: "IfNotPresent",
          command: ["/internet", "probe", `listen=${CANARY_PORT}`],
          securityContext: readOnlySecurityContext,
          resources: { requests: { cpu: "0m", memory: "0Mi" }, limits: { cpu: "1000m", memory: "64Mi" } },
        },
      ],
    },
  };
}
