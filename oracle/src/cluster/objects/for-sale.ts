import type { V1PodSpec } from "@kubernetes/client-node";
import type { KubeNodeJson } from "../api/kubernetes-api.ts";
import type { GpuVerdicts } from "../gpu-verdicts.ts";
import { GPU_MODEL_LABELS, GPU_RESOURCE, gpuKindsOf, sharesGpus } from "./gpus.ts";
import { parseQuantity } from "./quantity.ts";

const ARCHITECTURE_LABEL = "kubernetes.io/arch";

export const DEVICE_PLUGIN_HINT =
  "Dekuper needs NVIDIA's driver and device plugin, and cannot use DRA: `kubectl describe node` must list nvidia.com/gpu.";
export const MIXED_GPUS_HINT =
  "Kubernetes hands out a machine's GPUs at random. Let its device plugin offer one model, and each card once: see docs/providers/gpus.md.";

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
  /** The agent's image, which decides the architecture: see `imageArchitectureOf`. */
  readonly agentImage?: string;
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
  return whyNotSelected(node, sale) ?? whyHardwareUnfit(node, sale)?.words;
}

/** Returns why the owner's settings, a cordon or a taint keep pods off a machine. */
export function whyNotSelected(node: KubeNodeJson, sale: MachineSelection): string | undefined {
  const { nodeSelector = {}, tolerations = [] } = sale;
  const { labels = {} } = node.metadata ?? {};
  const [lacking] = Object.entries(nodeSelector).filter(([key, value]) => labels[key] !== value);
  if (lacking !== undefined) return `lacks the label ${lacking.join("=")}`;
  if (node.spec?.unschedulable === true) return "is cordoned";
  const taint = node.spec?.taints?.find(
    ({ key, effect }) => effect !== "PreferNoSchedule" && key !== GPU_RESOURCE && !tolerations.includes(key),
  );
  return taint && `has the taint ${taint.key}`;
}

/** Returns why no offer could describe a machine truthfully, as part of a sentence, and what its owner can do. */
export function whyHardwareUnfit(
  node: KubeNodeJson,
  sale: MachineSelection,
): { readonly words: string; readonly hint: string } | undefined {
  const { labels = {} } = node.metadata ?? {};
  const foreign = whyArchitectureUnfit(
    node.status?.nodeInfo?.architecture ?? labels[ARCHITECTURE_LABEL],
    sale,
  );
  if (foreign !== undefined) return foreign;
  if (sharesGpus(node))
    return { words: "has shared GPUs", hint: "Turn off time-slicing and MPS there, or use MIG." };
  const kinds = gpuKindsOf(node);
  if (kinds.length === 0 && GPU_MODEL_LABELS.some((label) => label in labels))
    return { words: "offers none of its GPUs", hint: DEVICE_PLUGIN_HINT };
  for (const { resource, count, gpuModel } of kinds) {
    const labelled = Number(labels[`${resource}.count`] || count);
    if (count > labelled)
      return {
        words: `offers ${count} GPUs, but its labels describe only ${labelled}x ${gpuModel || "GPU"}`,
        hint: MIXED_GPUS_HINT,
      };
  }
  return undefined;
}

export function whyArchitectureUnfit(
  architecture: string | undefined,
  sale: MachineSelection,
): ReturnType<typeof whyHardwareUnfit> {
  const wanted = imageArchitectureOf(sale);
  if (!architecture || architecture === wanted) return undefined;
  return {
    words: `has the architecture ${architecture}`,
    hint: `Tasks' images are for ${wanted}, so other machines cannot be rented out.`,
  };
}

/** Clients and nodes check images for amd64. Only a local market builds its own, for the machine that it runs on. */
function imageArchitectureOf({ agentImage = "" }: MachineSelection): string {
  return /^localhost[:/]/.test(agentImage) && process.arch === "arm64" ? "arm64" : "amd64";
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

/**
 * Returns the annotations that go with a guest's priority. Kueue's topology-aware scheduling subtracts other pods from a
 * machine's capacity whatever their priority, so it would never admit the job that preempts them. It skips the pods that
 * have this annotation: see `IsTAS` and `belongsToNonTASCache` in its source.
 */
export function guestAnnotations(sale: MachineSelection): Record<string, string> {
  return priorityFields(sale).priorityClassName
    ? { "kueue.x-k8s.io/podset-unconstrained-topology": "true" }
    : {};
}

/** Returns the priority, node selector and tolerations that put a pod on the machines for sale. Workers, gateways and probes use them. */
export function podSchedulingFields({ nodeSelector = {}, tolerations = [], ...sale }: MachineSelection) {
  return {
    ...priorityFields(sale),
    nodeSelector: { ...nodeSelector, [ARCHITECTURE_LABEL]: imageArchitectureOf(sale) },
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
