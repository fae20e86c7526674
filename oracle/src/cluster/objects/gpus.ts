import { type GpuKind, gpuModelOf } from "@dekuper/protocol";
import type { V1NodeSelectorRequirement } from "@kubernetes/client-node";
import type { KubeNodeJson } from "../api/kubernetes-api.ts";
import { parseQuantity } from "./quantity.ts";

/** NVIDIA's extended resource for whole GPUs. Its device plugin offers slices as `nvidia.com/mig-1g.10gb` and so on. */
export const GPU_RESOURCE = "nvidia.com/gpu";
const MIG_RESOURCE_PREFIX = "nvidia.com/mig-";

const GKE_ACCELERATOR_LABEL = "cloud.google.com/gke-accelerator";
const GKE_PARTITION_LABEL = "cloud.google.com/gke-gpu-partition-size";
/** Labels that give the GPU model without NVIDIA's feature discovery: on GKE, Karpenter (AWS and Azure) and EKS Auto Mode. */
const CLOUD_GPU_MODEL_LABELS = [
  GKE_ACCELERATOR_LABEL,
  "karpenter.k8s.aws/instance-gpu-name",
  "karpenter.azure.com/sku-gpu-name",
  "eks.amazonaws.com/instance-gpu-name",
];
/** Every machine with one of these labels has GPUs. */
export const GPU_MODEL_LABELS = [`${GPU_RESOURCE}.product`, ...CLOUD_GPU_MODEL_LABELS];

/** The labels that give a machine's GPU sharing strategy, and the values that mean several pods share one GPU. */
const GPU_SHARING_LABELS = [`${GPU_RESOURCE}.sharing-strategy`, "cloud.google.com/gke-gpu-sharing-strategy"];
const GPU_SHARING_STRATEGIES = ["time-slicing", "time-sharing", "mps"];
/** Keeps a pod off machines with shared GPUs. */
export const UNSHARED_GPU_REQUIREMENTS: readonly V1NodeSelectorRequirement[] = GPU_SHARING_LABELS.map(
  (key) => ({
    key,
    operator: "NotIn",
    values: GPU_SHARING_STRATEGIES,
  }),
);

type Labels = Readonly<Record<string, string>>;

/** GPUs of one kind on a machine. */
export interface OfferedGpus extends GpuKind {
  /** Name of the extended resource that pods request. */
  readonly resource: string;
  readonly count: number;
  /** The machine labels that identify this kind of GPU. An undefined value means that the label must be absent. */
  readonly labels: Readonly<Record<string, string | undefined>>;
}

/** Finds all kinds of GPUs that a machine's kubelet offers. */
export function gpuKindsOf({ metadata, status }: KubeNodeJson): OfferedGpus[] {
  const labels = metadata?.labels ?? {};
  return Object.entries(status?.allocatable ?? {}).flatMap(([resource, amount]) => {
    const count = parseQuantity(amount);
    if (!(resource === GPU_RESOURCE || resource.startsWith(MIG_RESOURCE_PREFIX)) || !(count > 0)) return [];
    const identity = gpuFromNvidiaLabels(resource, labels) ?? gpuFromCloudLabels(labels);
    return [{ resource, count, ...identity, ...labelledCapability(labels) }];
  });
}

/** Tells whether several pods share each GPU of a machine, so that its kubelet offers more than it has. */
export function sharesGpus({ metadata }: KubeNodeJson): boolean {
  return Object.entries(metadata?.labels ?? {}).some(
    ([key, value]) =>
      (GPU_SHARING_LABELS.includes(key) && GPU_SHARING_STRATEGIES.includes(value)) ||
      (/^nvidia\.com\/.*\.product$/.test(key) && value.endsWith("-SHARED")) ||
      (/^nvidia\.com\/.*\.replicas$/.test(key) && Number(value) > 1),
  );
}

/** Returns the newest CUDA version that a machine's driver supports, such as `12.8`, and the labels it was read from. */
export function driverCudaVersionOf({
  metadata,
}: KubeNodeJson): { version: string; labels: Labels } | undefined {
  for (const prefix of ["nvidia.com/cuda.runtime-version", "nvidia.com/cuda.runtime"]) {
    const [major = "", minor = ""] = ["major", "minor"].map(
      (part) => metadata?.labels?.[`${prefix}.${part}`],
    );
    const version = `${major}.${minor}`;
    if (/^\d{1,3}\.\d{1,3}$/.test(version))
      return { version, labels: { [`${prefix}.major`]: major, [`${prefix}.minor`]: minor } };
  }
  return undefined;
}

function labelledCapability(labels: Labels): Pick<GpuKind, "capability"> {
  const text = ["major", "minor"].map((part) => labels[`${GPU_RESOURCE}.compute.${part}`]).join(".");
  return /^[1-9]\d?\.\d$/.test(text) ? { capability: Number(text) } : {};
}

type GpuIdentity = Omit<OfferedGpus, "resource" | "count">;

/** Reads the labels of NVIDIA's feature discovery. */
function gpuFromNvidiaLabels(resource: string, labels: Labels): GpuIdentity | undefined {
  const product = labels[`${resource}.product`];
  if (product === undefined) return undefined;
  const gpuMemoryMiB = parseGpuMemoryMiB(labels[`${resource}.memory`], product);
  return { gpuModel: gpuModelOf(product), gpuMemoryMiB, labels: { [`${resource}.product`]: product } };
}

/** Reads a cloud's labels, such as `nvidia-h100-mega-80gb` or `a10g`. Without any, the model is empty. */
function gpuFromCloudLabels(labels: Labels): GpuIdentity {
  const key = CLOUD_GPU_MODEL_LABELS.find((label) => labels[label] !== undefined);
  if (key === undefined) return { gpuModel: "", labels: absentLabels(GPU_MODEL_LABELS) };
  const [name = "", slice] = [labels[key], labels[GKE_PARTITION_LABEL]];
  const product = name.replace(/-(mega|edge|vws)\b/, "").toUpperCase() + (slice ? `-MIG-${slice}` : "");
  const memory = key.endsWith("-name") ? key.replace(/name$/, "memory") : undefined;
  return {
    gpuModel: gpuModelOf(product),
    gpuMemoryMiB: parseGpuMemoryMiB(memory && labels[memory], product),
    labels: {
      [key]: name,
      ...(memory === undefined ? { [GKE_PARTITION_LABEL]: slice } : { [memory]: labels[memory] }),
    },
  };
}

export const absentLabels = (keys: readonly string[]): OfferedGpus["labels"] =>
  Object.fromEntries(keys.map((key) => [key, undefined]));

/** Returns a GPU's memory in MiB, from a label or from the product's name, such as `NVIDIA-H100-80GB-HBM3`. */
function parseGpuMemoryMiB(label: string | undefined, product: string): number | undefined {
  if (label !== undefined && /^\d{1,9}$/.test(label)) return Number(label);
  const [, sold] = /^(?!.*-MIG-).*-(\d{1,4})GB(?=-|$)/i.exec(product) ?? [];
  return sold === undefined ? undefined : Math.ceil((Number(sold) * 1e9) / 2 ** 20);
}

/**
 * Returns the RuntimeClass that selects NVIDIA's container runtime, or an empty string if the kubelets report that no GPU
 * machine has that runtime. k3s creates the class regardless, and a pod that names it there never starts.
 */
export function defaultGpuRuntimeClass(nodes: readonly KubeNodeJson[]): string {
  const machines = nodes.filter((node) => gpuKindsOf(node).length > 0);
  const lacksHandler = ({ status: { runtimeHandlers = [] } = {} }: KubeNodeJson): boolean =>
    runtimeHandlers.length > 0 && !runtimeHandlers.some(({ name }) => name?.includes("nvidia"));
  return machines.length > 0 && machines.every(lacksHandler) ? "" : "nvidia";
}
