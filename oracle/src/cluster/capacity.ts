/**
 * Computes how much of a cluster tasks can use. It counts as the Kubernetes scheduler does: each machine's allocatable
 * resources minus the requests of its pods. Total capacity subtracts only DaemonSet and static pods, which are always
 * there, while free capacity subtracts every pod.
 */

import type { Isolation, LeaseRef } from "@dekuper/protocol";
import type { V1ResourceRequirements } from "@kubernetes/client-node";
import type { AsJson, KubeNodeJson, KubernetesApi, PodJson } from "./api/kubernetes-api.ts";
import type { ClusterCapacity, ClusterImages } from "./driver.ts";
import {
  GPUS_BY_NAME_LABEL,
  type GpuVerdicts,
  gpuSetOf,
  machineHostnameOf,
  measuredGpusOf,
} from "./gpu-verdicts.ts";
import { type MachineSelection, machinesForSale, rdmaFabricOf } from "./objects/for-sale.ts";
import { driverCudaVersionOf, gpuKindsOf } from "./objects/gpus.ts";
import { namespaceOf } from "./objects/names.ts";
import { parseQuantity } from "./objects/quantity.ts";
import { sidecarResources } from "./objects/resources.ts";
import { type ClusterMachine, machinePoolOf } from "./pools.ts";
import { findUnsoldHardware } from "./unsold-hardware.ts";
import { hasEnded } from "./workers/pods.ts";

type CapacityOptions = MachineSelection & { readonly cpuRequestShare?: number };

/** Pods that the caller has cached, and a label selector that matches all other pods. */
export interface CachedPods {
  readonly pods: readonly PodJson[];
  readonly others: string;
}

/** Reads the machines and their pods, and computes the resources for tasks. */
export async function readCapacity(
  api: KubernetesApi,
  isolation: Isolation,
  signal: AbortSignal,
  without: readonly LeaseRef[] = [],
  options: CapacityOptions = {},
  known?: CachedPods,
): Promise<ClusterCapacity> {
  const [all, listed] = await Promise.all([
    api.list<KubeNodeJson>("/api/v1/nodes", {}, signal),
    api.list<PodJson>(
      "/api/v1/pods",
      { fieldSelector: "status.phase!=Succeeded,status.phase!=Failed", labelSelector: known?.others },
      signal,
    ),
  ]);
  const nodes = machinesForSale(all, options);
  const pods = [...listed, ...(known?.pods ?? []).filter(({ status }) => !hasEnded(status?.phase))];
  const capacityWithout = (leases: readonly LeaseRef[], among = nodes): ClusterCapacity => {
    const ignored = new Set([...without, ...leases].map(namespaceOf));
    const counted = pods.filter(({ metadata }) => !ignored.has(metadata?.namespace ?? ""));
    return capacityOf(among, counted, isolation, options);
  };
  return {
    ...capacityWithout([]),
    unsold: () => findUnsoldHardware(all, options),
    freeWithout: (leases) => capacityWithout(leases).free,
    freeOn: (name) =>
      capacityWithout(
        [],
        nodes.filter(({ metadata }) => metadata?.name === name),
      ).free,
    unallocatedGpusOn: (name) => {
      const node = nodes.find((one) => one.metadata?.name === name || machineHostnameOf(one) === name);
      if (node === undefined) return [];
      return capacityWithout([], [node]).free.map(({ gpus, withheld, gpuModel }) => ({
        host: machineHostnameOf(node),
        gpus: withheld?.gpus ?? gpus,
        gpuModel,
      }));
    },
  };
}

/**
 * Computes the resources that tasks can use on these machines. `pods` are all their pods that have not ended. vCPUs are
 * counted by what pods request, so a `cpuRequestShare` below 1 yields more of them: see `podRoom`.
 */
export function capacityOf(
  nodes: readonly KubeNodeJson[],
  pods: readonly PodJson[],
  isolation: Isolation,
  options: CapacityOptions = {},
): ClusterCapacity {
  // A pod that has preempted others is nominated for their machine, and gets it once they have left.
  const podsOn = Map.groupBy(pods, ({ spec, status }) => spec?.nodeName ?? status?.nominatedNodeName);
  const roomOf = (node: KubeNodeJson, isCounted: (pod: PodJson) => boolean) =>
    freeResourcesOf(node, podsOn.get(node.metadata?.name)?.filter(isCounted) ?? [], options);
  // A misdescribed machine stays in `free`, with its GPUs withheld, so that it is tested again.
  const offered = nodes.filter((node) => !options.gpuVerdicts?.get(gpuSetOf(node).id)?.isMisdescribed);
  return {
    isolation,
    ...(nodes.some((node) => gpuSetOf(node).isSimulated) && { hasSimulatedGpus: true }),
    machines: groupMachinesByKind(offered.flatMap((node) => roomOf(node, runsOnEveryMachine))),
    free: nodes.flatMap((node) =>
      withholdUntestedGpus(
        roomOf(node, () => true),
        node,
        options.gpuVerdicts,
      ),
    ),
  };
}

/** Withholds a machine's free GPUs until they pass their test. The machine stays in the node's offer, and its leases continue. */
function withholdUntestedGpus(
  free: ClusterMachine[],
  node: KubeNodeJson,
  verdicts?: GpuVerdicts,
): ClusterMachine[] {
  if (verdicts === undefined || gpuKindsOf(node).length === 0) return free;
  const gpuSet = gpuSetOf(node);
  const state = verdicts.get(gpuSet.id)?.state ?? "untested";
  return free.map((machine) => ({
    ...machine,
    gpuSet,
    ...(state !== "passed" && machine.gpus > 0 && { gpus: 0, withheld: { gpus: machine.gpus, state } }),
  }));
}

/**
 * Returns what is free on a machine after subtracting these pods and one agent. A machine with several kinds of GPUs (MIG
 * slices of different sizes) counts as several machines, each with an equal share of the other resources.
 */
function freeResourcesOf(
  node: KubeNodeJson,
  taken: readonly PodJson[],
  options: CapacityOptions,
): ClusterMachine[] {
  const { cpuRequestShare = 1, rdma } = options;
  const left = (resource: string) =>
    taken.reduce(
      (rest, pod) => rest - podResourceRequest(pod, resource),
      parseQuantity(node.status?.allocatable?.[resource] ?? "0"),
    );
  const kinds = measuredGpusOf(node, options.gpuVerdicts);
  const share = (amount: number) => Math.max(0, Math.floor(amount / Math.max(1, kinds.length)));
  const machine = {
    gpus: 0,
    gpuModel: "",
    // A machine at its pod limit has no capacity, even if other resources are free.
    vCpus: left("pods") < 1 ? 0 : share(left("cpu") / cpuRequestShare + 1e-9),
    memoryMiB: share(left("memory") / 2 ** 20 - sidecarResources.memoryMiB),
    storageMiB: share(left("ephemeral-storage") / 2 ** 20 - sidecarResources.storageMiB),
    count: 1,
  };
  if (kinds.length === 0) return [machine];
  const [cuda, fabric] = [driverCudaVersionOf(node)?.version, rdmaFabricOf(node, options)];
  const { id, isSimulated } = gpuSetOf(node);
  const unfit = options.gpuVerdicts?.get(id)?.unfit;
  const isWhole = kinds.every(({ resource, count }) => left(resource) === count);
  const hasRdma =
    fabric !== undefined && rdma !== undefined && isWhole && left(rdma.resource) >= rdma.devices;
  return kinds.map(({ resource, gpuModel, gpuMemoryMiB, capability, labelled }) => ({
    ...machine,
    gpus: Math.max(0, left(resource)),
    gpuModel,
    ...(gpuMemoryMiB === undefined ? {} : { gpuMemoryMiB }),
    ...(capability !== undefined && { capability }),
    ...(labelled && { labelled }),
    ...(isSimulated && { isSimulated }),
    ...(node.metadata?.labels?.[GPUS_BY_NAME_LABEL] === "true" && { isByNameOnly: true }),
    ...(cuda !== undefined && { cuda }),
    ...(fabric !== undefined && { fabric }),
    ...(unfit && { unfit }),
    ...(hasRdma && { interconnect: "rdma" }),
  }));
}

/** Tells whether a pod belongs to a DaemonSet or the kubelet. Such pods also run on otherwise empty machines. */
function runsOnEveryMachine({ metadata }: PodJson): boolean {
  return metadata?.ownerReferences?.some(({ kind }) => kind === "DaemonSet" || kind === "Node") === true;
}

/** Groups machines by kind, the largest first. Memory and storage are those of the smallest machine of the kind. */
function groupMachinesByKind(machines: readonly ClusterMachine[]): ClusterMachine[] {
  const kinds = new Map<string, ClusterMachine>();
  for (const machine of machines) {
    const { gpus, vCpus, cuda, interconnect, unfit, gpuMemoryMiB, isSimulated, isByNameOnly } = machine;
    const gpuKind = [machinePoolOf(machine), gpuMemoryMiB, machine.capability, isSimulated, isByNameOnly];
    const key = [gpuKind, gpus, vCpus, cuda, interconnect, unfit?.needs].join();
    const other = kinds.get(key) ?? { ...machine, count: 0 };
    kinds.set(key, {
      ...machine,
      count: other.count + machine.count,
      memoryMiB: Math.min(machine.memoryMiB, other.memoryMiB),
      storageMiB: Math.min(machine.storageMiB, other.storageMiB),
    });
  }
  return [...kinds.values()].sort(
    (a, b) => b.gpus - a.gpus || b.vCpus - a.vCpus || b.memoryMiB - a.memoryMiB,
  );
}

/**
 * Returns how much of one resource the scheduler counts for a pod: CPUs, bytes, GPUs or pods. It is the sum
 * of the containers, or the largest init container if that needs more, plus the overhead
 * (https://kubernetes.io/docs/concepts/workloads/pods/init-containers/#resource-sharing-within-containers).
 */
export function podResourceRequest({ spec }: PodJson, resource: string): number {
  if (resource === "pods") return 1;
  const of = (from: AsJson<V1ResourceRequirements> | undefined) =>
    parseQuantity(from?.requests?.[resource] ?? "0");
  let sidecars = 0;
  let most = 0;
  for (const { resources, restartPolicy } of spec?.initContainers ?? []) {
    if (restartPolicy === "Always") sidecars += of(resources);
    most = Math.max(most, sidecars + (restartPolicy === "Always" ? 0 : of(resources)));
  }
  const together = (spec?.containers ?? []).reduce((sum, { resources }) => sum + of(resources), sidecars);
  const asked = spec?.resources?.requests?.[resource] === undefined ? undefined : of(spec.resources);
  return (asked ?? Math.max(most, together)) + parseQuantity(spec?.overhead?.[resource] ?? "0");
}

/** The default of the kubelet's `nodeStatusMaxImages`. */
const MAX_REPORTED_IMAGES = 50;

/** The images on these machines. */
export function imagesOf(nodes: readonly KubeNodeJson[]): ClusterImages {
  const lists = nodes.map(({ status }) => status?.images ?? []);
  return {
    names: new Set(lists.flatMap((images) => images.flatMap(({ names }) => names ?? []))),
    isComplete: lists.every((images) => images.length < MAX_REPORTED_IMAGES),
  };
}

/** Returns the machines that are for sale. */
export async function nodesForSale(
  api: KubernetesApi,
  sale: MachineSelection,
  signal: AbortSignal,
): Promise<KubeNodeJson[]> {
  return machinesForSale(await api.list<KubeNodeJson>("/api/v1/nodes", {}, signal), sale);
}
