import { isIPv6 } from "node:net";
import type { LeaseRef } from "@dekuper/protocol";
import type {
  V1Namespace,
  V1NetworkPolicySpec,
  V1ObjectMeta,
  V1ServiceAccount,
} from "@kubernetes/client-node";
import type { Address } from "viem";
import { AGENT_PORT } from "../agents/direct-route.ts";
import { annotations, leaseLabels, names, namespaceOf } from "./names.ts";

/**
 * The lease's namespace. The API server itself enforces pod security `restricted` in it, for any pod
 * (https://kubernetes.io/docs/concepts/security/pod-security-standards/#restricted).
 */
export function renderNamespace(node: Address, key: LeaseRef, jobUid?: string): V1Namespace {
  return {
    apiVersion: "v1",
    kind: "Namespace",
    metadata: {
      name: namespaceOf(key),
      labels: {
        ...leaseLabels(node, key),
        "pod-security.kubernetes.io/enforce": "restricted",
        "pod-security.kubernetes.io/enforce-version": "latest",
      },
      annotations: {
        [annotations.taskId]: key.taskId,
        [annotations.index]: String(key.index),
        ...(jobUid === undefined ? {} : { [annotations.jobUid]: jobUid }),
      },
    },
  };
}

/** The JSON form of a network policy. client-node's type has `_from` instead of `from`, which only its own serializer understands. */
export interface NetworkPolicy {
  readonly apiVersion: "networking.k8s.io/v1";
  readonly kind: "NetworkPolicy";
  readonly metadata: V1ObjectMeta;
  readonly spec: Pick<V1NetworkPolicySpec, "podSelector" | "policyTypes" | "egress"> & {
    readonly ingress?: readonly { readonly from?: readonly object[]; readonly ports?: readonly object[] }[];
  };
}

/**
 * Renders the objects that must exist before the pods: a service account without a token, and a network policy that lets
 * the lease's pods reach only each other. `daemon` lists the IP addresses that may connect to the agents to transfer
 * chunks.
 */
export function renderIsolationObjects(
  node: Address,
  key: LeaseRef,
  daemon: readonly string[] = [],
): [V1ServiceAccount, NetworkPolicy] {
  const workers = { podSelector: {} };
  const from = daemon.map((address) => ({ ipBlock: { cidr: `${address}/${isIPv6(address) ? 128 : 32}` } }));
  const parts = { from, ports: [{ protocol: "TCP", port: AGENT_PORT }] };
  const metadata = (name: string) => ({ name, namespace: namespaceOf(key), labels: leaseLabels(node, key) });
  return [
    {
      apiVersion: "v1",
      kind: "ServiceAccount",
      metadata: metadata(names.serviceAccount),
      automountServiceAccountToken: false,
    },
    {
      // Everything else is blocked, also over IPv6: metadata services, API server, kubelets, DNS, other pods and the Internet.
      apiVersion: "networking.k8s.io/v1",
      kind: "NetworkPolicy",
      metadata: metadata(names.policy),
      spec: {
        podSelector: {},
        policyTypes: ["Ingress", "Egress"],
        ingress: [{ from: [workers] }, ...(daemon.length === 0 ? [] : [parts])],
        egress: [{ to: [workers] }],
      },
    },
  ];
}
