import type { V1PodSpec } from "@kubernetes/client-node";
import type { KubeNodeJson } from "../api/kubernetes-api.ts";
import type { GpuVerdicts } from "../gpu-verdicts.ts";
import { GPU_MODEL_LABELS, GPU_RESOURCE, gpuKindsOf, sharesGpus } from "./gpus.ts";
import { parseQuantity } from "./quantity.ts";

/** How pods get InfiniBand or RoCE. */
export interface RdmaSettings {
  /** The device plugin's extended resource. Each worker requests `devices` units of it. */
  readonly resource: string;
  readonly devices: number;
  /** The value of the Multus annotation that attaches additional networks. */
  readonly network?: string | undefined;
  /** Label whose value is the same on the machines of one fabric. */
  readonly fabricLabel?: string | undefined;
}

/** The settings that decide which of a cluster's machines the provider rents out. */
export interface MachineSelection {
  /** Labels that a machine must have. */
  readonly nodeSelector?: Readonly<Record<string, string>>;
  /** The keys of the taints that pods tolerate, in addition to `nvidia.com/gpu`. */
  readonly tolerations?: readonly string[];
  readonly rdma?: RdmaSettings | undefined;
  /** Whether pods get `guestPriorityClass`, so that the owner's pods preempt them. */
  readonly ownerFirst?: boolean | undefined;
  readonly guestPriorityClass?: string | undefined;
  /** GPU test results. If set, GPUs are for sale only once they have passed their test. */
  readonly gpuVerdicts?: GpuVerdicts | undefined;
}

/** Returns why a machine is not for sale, as part of a sentence, or undefined if it is. */
export function whyNotForSale(node: KubeNodeJson, sale: MachineSelection = {}): string | undefined {
  const { nodeSelector = {}, tolerations = [] } = sale;
  const { labels = {} } = node.metadata ?? {};
  const [lacking] = Object.entries(nodeSelector).filter(([key, value]) => labels[key] !== value);
  if (lacking !== undefined) return `lacks the label ${lacking.join("=")}`;
  if (node.spec?.unschedulable === true) return "is cordoned";
  const taint = node.spec?.taints?.find(
    ({ key, effect }) => effect !== "PreferNoSchedule" && key !== GPU_RESOURCE && !tolerations.includes(key),
  );
  if (taint !== undefined) return `has the taint ${taint.key}`;
  if (sharesGpus(node)) return "has shared GPUs";
  const isGpuMachine = GPU_MODEL_LABELS.some((label) => label in labels);
  return isGpuMachine && gpuKindsOf(node).length === 0 ? "offers none of its GPUs" : undefined;
}

export function machinesForSale(nodes: readonly KubeNodeJson[], sale?: MachineSelection): KubeNodeJson[] {
  return nodes.filter((node) => whyNotForSale(node, sale) === undefined);
}

/** Returns the priority of a pod or a PodGroup. */
export function priorityFields({ ownerFirst, guestPriorityClass }: MachineSelection): {
  priorityClassName?: string;
} {
  return ownerFirst && guestPriorityClass ? { priorityClassName: guestPriorityClass } : {};
}

/** Returns the priority, node selector and tolerations that put a pod on the machines for sale. Workers, gateways and probes use them. */
export function podSchedulingFields({ nodeSelector = {}, tolerations = [], ...sale }: MachineSelection) {
  return {
    ...priorityFields(sale),
    ...(Object.keys(nodeSelector).length > 0 && { nodeSelector }),
    tolerations: [GPU_RESOURCE, ...tolerations].map((key) => ({ key, operator: "Exists" })),
  } satisfies Partial<V1PodSpec>;
}

/** Returns the name of a machine's RDMA fabric, or undefined if it has no RDMA for sale or does not offer whole GPUs. */
export function rdmaFabricOf(node: KubeNodeJson, { rdma }: MachineSelection): string | undefined {
  if (
    rdma === undefined ||
    gpuKindsOf(node)
      .map(({ resource }) => resource)
      .join() !== GPU_RESOURCE
  )
    return undefined;
  if (parseQuantity(node.status?.allocatable?.[rdma.resource] ?? "0") < rdma.devices) return undefined;
  return rdma.fabricLabel === undefined ? "default" : node.metadata?.labels?.[rdma.fabricLabel];
}
