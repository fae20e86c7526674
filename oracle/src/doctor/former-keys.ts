import { type Deployment, type LeaseRef, nodeRegistryAbi } from "@dekuper/protocol";
import type { V1Lease } from "@kubernetes/client-node";
import { type Address, getAddress, isAddress, zeroAddress } from "viem";
import { systemClock } from "../chain/clock.ts";
import { ChainReader } from "../chain/reader.ts";
import { PROBE_NODE } from "../cluster/abilities.ts";
import { followKubeconfig } from "../cluster/api/kubeconfig.ts";
import { KubernetesApi, type Wire, type WireNamespace, type WirePod } from "../cluster/api/kubernetes-api.ts";
import { isHeld, LOCK_PREFIX, SYSTEM_NAMESPACE } from "../cluster/api/leader-lock.ts";
import { labels, leaseOf, MANAGED_BY } from "../cluster/objects/names.ts";
import { networkOf } from "../config/load.ts";
import type { OracleConfig } from "../config/schema.ts";
import { nodeAddressOf } from "../service/start.ts";
import { type DoctorCheck, failed, passed, reasonOf } from "./report.ts";

/** An operator key that once ran in this cluster and has no daemon, but still has leases or is registered on the market. */
export interface FormerKey {
  readonly node: Address;
  readonly leases: readonly (LeaseRef & { readonly namespace: string; readonly pods: readonly string[] })[];
  /** A message for the node's owner about what was found. `hint` says what to do about it. */
  readonly words: string;
  readonly hint: string;
}

export interface FormerKeySources {
  readonly api: Pick<KubernetesApi, "list" | "clock">;
  readonly reader: Pick<ChainReader, "read">;
  readonly deployment: Pick<Deployment, "nodeRegistry">;
  /** The address of the node's current operator key. */
  readonly node: Address;
}

const CHECK = "former keys";
const DOCTOR_MS = 30_000;

/** Finds abandoned operator keys by their leader locks and lease namespaces, which survive the loss of the daemon's volume. */
export async function findFormerKeys(sources: FormerKeySources, signal: AbortSignal): Promise<FormerKey[]> {
  const { api, reader, deployment } = sources;
  const mine = [sources.node.toLowerCase(), PROBE_NODE];
  const labelSelector = `${labels.managedBy}=${MANAGED_BY},${labels.task},${labels.node} notin (${mine.join()})`;
  const [now, locks, namespaces] = await Promise.all([
    api.clock(signal),
    api.list<Wire<V1Lease>>(`/apis/coordination.k8s.io/v1/namespaces/${SYSTEM_NAMESPACE}/leases`, {}, signal),
    api.list<WireNamespace>("/api/v1/namespaces", { labelSelector }, signal),
  ]);
  const holderOf = ({ metadata }: Wire<V1Lease>) => metadata?.name?.slice(LOCK_PREFIX.length) ?? "";
  const ownerOf = ({ metadata }: WireNamespace) => metadata?.labels?.[labels.node] ?? "";
  const alive = [...mine, ...locks.filter((lock) => isHeld(lock, now)).map(holderOf)];
  const nodes = [...new Set([...locks.map(holderOf), ...namespaces.map(ownerOf)])]
    .filter((node) => isAddress(node) && !alive.includes(node))
    .map((node) => getAddress(node));
  if (nodes.length === 0) return [];
  const registry = { address: deployment.nodeRegistry, abi: nodeRegistryAbi } as const;
  const [pods, registered] = await Promise.all([
    api.list<WirePod>("/api/v1/pods", { labelSelector }, signal),
    reader.read((client) => client.readContract({ ...registry, functionName: "read", args: [nodes] })),
  ]);
  return nodes.flatMap((node, at) => {
    const leases = namespaces
      .filter((one) => ownerOf(one) === node.toLowerCase())
      .flatMap(({ metadata: { name: namespace = "", annotations } = {} }) => {
        const lease = leaseOf(annotations);
        const own = pods.filter(({ metadata }) => metadata?.namespace === namespace);
        return lease ? [{ ...lease, namespace, pods: own.map(({ metadata }) => metadata?.name ?? "") }] : [];
      });
    const { owner = zeroAddress, isRetired = false } = registered[at] ?? {};
    const isOnMarket = owner !== zeroAddress && !isRetired;
    return leases.length > 0 || isOnMarket ? [described(node, leases, isOnMarket)] : [];
  });
}

function described(node: Address, leases: FormerKey["leases"], isOnMarket: boolean): FormerKey {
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
  const { deployment, rpcUrls } = networkOf(config);
  const reader = new ChainReader({ rpcUrls: config.rpcUrls ?? rpcUrls, clock: systemClock });
  try {
    const api = new KubernetesApi(followKubeconfig(config.kubeconfig));
    const sources = { api, reader, deployment, node: nodeAddressOf(config) };
    const found = await findFormerKeys(sources, AbortSignal.timeout(DOCTOR_MS));
    return found.length === 0
      ? passed(CHECK, "No other key has left anything in this cluster")
      : failed(CHECK, found.map(({ words }) => words).join(". "), found.map(({ hint }) => hint).join(" "));
  } catch (error) {
    return failed(CHECK, `Not proved: ${reasonOf(error)}`, "Correct the rights or the RPC first.");
  }
}
