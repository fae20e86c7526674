import { type Deployment, type LeaseRef, nodeRegistryAbi } from "@dekuper/protocol";
import type { V1Lease } from "@kubernetes/client-node";
import { type Address, getAddress, isAddress, zeroAddress } from "viem";
import { systemClock } from "../../base/clock.ts";
import { ChainReader } from "../../chain/reader.ts";
import { PROBE_OPERATOR_ADDRESS } from "../../cluster/abilities.ts";
import { reloadingKubeconfig } from "../../cluster/api/kubeconfig.ts";
import {
  type AsJson,
  KubernetesApi,
  type NamespaceJson,
  type PodJson,
} from "../../cluster/api/kubernetes-api.ts";
import { isLockHeld, LOCK_PREFIX, SYSTEM_NAMESPACE } from "../../cluster/api/leader-lock.ts";
import { labels, leaseFromAnnotations, MANAGED_BY } from "../../cluster/objects/names.ts";
import { networkOf } from "../../config/load.ts";
import { nodeAddressOf } from "../../config/node-access.ts";
import type { OracleConfig } from "../../config/schema.ts";
import { type DoctorCheck, failed, passed, summarizeError } from "./report.ts";

/** An operator key that once ran in this cluster and has no daemon, but still has leases or is registered on the market. */
export interface FormerOperatorKey {
  readonly node: Address;
  readonly leases: readonly (LeaseRef & { readonly namespace: string; readonly pods: readonly string[] })[];
  /** A message for the node's owner about what was found. `hint` says what to do about it. */
  readonly words: string;
  readonly hint: string;
}

export interface FindFormerKeysOptions {
  readonly api: Pick<KubernetesApi, "list" | "clock">;
  readonly reader: Pick<ChainReader, "read">;
  readonly deployment: Pick<Deployment, "nodeRegistry">;
  /** The address of the node's current operator key. */
  readonly node: Address;
}

const CHECK_NAME = "former keys";
const CHECK_TIMEOUT_MS = 30_000;

/** Finds abandoned operator keys by their leader locks and lease namespaces, which survive the loss of the daemon's volume. */
export async function findFormerKeys(
  sources: FindFormerKeysOptions,
  signal: AbortSignal,
): Promise<FormerOperatorKey[]> {
  const { api, reader, deployment } = sources;
  const mine = [sources.node.toLowerCase(), PROBE_OPERATOR_ADDRESS];
  const labelSelector = `${labels.managedBy}=${MANAGED_BY},${labels.task},${labels.node} notin (${mine.join()})`;
  const [now, locks, namespaces] = await Promise.all([
    api.clock(signal),
    api.list<AsJson<V1Lease>>(
      `/apis/coordination.k8s.io/v1/namespaces/${SYSTEM_NAMESPACE}/leases`,
      {},
      signal,
    ),
    api.list<NamespaceJson>("/api/v1/namespaces", { labelSelector }, signal),
  ]);
  const holderOf = ({ metadata }: AsJson<V1Lease>) => metadata?.name?.slice(LOCK_PREFIX.length) ?? "";
  const ownerOf = ({ metadata }: NamespaceJson) => metadata?.labels?.[labels.node] ?? "";
  const alive = [...mine, ...locks.filter((lock) => isLockHeld(lock, now)).map(holderOf)];
  const nodes = [...new Set([...locks.map(holderOf), ...namespaces.map(ownerOf)])]
    .filter((node) => isAddress(node) && !alive.includes(node))
    .map((node) => getAddress(node));
  if (nodes.length === 0) return [];
  const registry = { address: deployment.nodeRegistry, abi: nodeRegistryAbi } as const;
  const [pods, registered] = await Promise.all([
    api.list<PodJson>("/api/v1/pods", { labelSelector }, signal),
    reader.read((client) => client.readContract({ ...registry, functionName: "read", args: [nodes] })),
  ]);
  return nodes.flatMap((node, at) => {
    const leases = namespaces
      .filter((one) => ownerOf(one) === node.toLowerCase())
      .flatMap(({ metadata: { name: namespace = "", annotations } = {} }) => {
        const lease = leaseFromAnnotations(annotations);
        const own = pods.filter(({ metadata }) => metadata?.namespace === namespace);
        return lease ? [{ ...lease, namespace, pods: own.map(({ metadata }) => metadata?.name ?? "") }] : [];
      });
    const { owner = zeroAddress, isRetired = false } = registered[at] ?? {};
    const isOnMarket = owner !== zeroAddress && !isRetired;
    return leases.length > 0 || isOnMarket ? [describeFormerKey(node, leases, isOnMarket)] : [];
  });
}

function describeFormerKey(
  node: Address,
  leases: FormerOperatorKey["leases"],
  isOnMarket: boolean,
): FormerOperatorKey {
  const runs = leases.map(
    ({ taskId, namespace, pods }) =>
      `run ${taskId.slice(0, 10)} (${pods.map((pod) => `${namespace}/${pod}`).join(", ") || "no pod"})`,
  );
  const left = runs.length === 0 ? "" : ` Nobody collects the pay or the result of ${runs.join(", ")}.`;
  const steps = [
    runs.length > 0 && `\`kubectl delete namespaces -l ${labels.node}=${node.toLowerCase()}\``,
    isOnMarket && `\`dekuper node retire ${node} --key OWNER_KEY_FILE\` where the owner's key is`,
  ];
  return {
    node,
    leases,
    words:
      `${node} ran in this cluster, and has no daemon now: this node may have lost its volume.${left}`.slice(
        0,
        -1,
      ),
    hint: `\`dekuper node restore\` brings it back from a backup. Without one, run ${steps.filter(Boolean).join(", and ")}.`,
  };
}

/** Checks that no previous operator key in this cluster has left leases or a market registration behind. */
export async function checkFormerKeys(config: OracleConfig): Promise<DoctorCheck> {
  const { deployment, rpcUrls, lab } = networkOf(config);
  const reader = new ChainReader({ rpcUrls: config.rpcUrls ?? rpcUrls, lab, clock: systemClock });
  try {
    const api = new KubernetesApi(reloadingKubeconfig(config.kubeconfig));
    const sources = { api, reader, deployment, node: nodeAddressOf(config) };
    const found = await findFormerKeys(sources, AbortSignal.timeout(CHECK_TIMEOUT_MS));
    return found.length === 0
      ? passed(CHECK_NAME, "No other key has left anything in this cluster")
      : failed(
          CHECK_NAME,
          found.map(({ words }) => words).join(". "),
          found.map(({ hint }) => hint).join(" "),
        );
  } catch (error) {
    return failed(CHECK_NAME, `Not proved: ${summarizeError(error)}`, "Correct the rights or the RPC first.");
  }
}
