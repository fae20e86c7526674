/** The results of the node's own tests of each machine's GPUs. Capacity, offers and pod placement all depend on them. */

import type { GpuKind } from "@dekuper/protocol";
import type { KubeNodeJson } from "./api/kubernetes-api.ts";
import { type GpuDevice, isMigSlice, measuredKindOf } from "./gpu-devices.ts";
import { driverCudaVersionOf, gpuKindsOf, type OfferedGpus } from "./objects/gpus.ts";
import type { GpuIncompatibleImage } from "./unfit-image.ts";

export const HOSTNAME_LABEL = "kubernetes.io/hostname";
/** The label on machines of the embedded cluster whose GPUs are simulated and cannot run kernels. */
export const SIMULATED_GPUS_LABEL = "dekuper.io/simulated-gpus";
/** The label on machines whose GPUs go only to tasks that name their model. */
export const GPUS_BY_NAME_LABEL = "dekuper.io/gpus-by-name";
/** The label on machines of the embedded cluster that give GPU pods a CUDA variant of the market's torch image. */
const CUDA_TORCH_LABEL = "dekuper.io/cuda-torch";

export interface GpuVerdict {
  /** `untested` means that a pod can get the GPUs, but no test kernel has run on them yet. */
  readonly state: "untested" | "passed" | "failed";
  readonly unfit?: GpuIncompatibleImage | undefined;
  /** The devices that test pods have received as the machine's whole GPUs. */
  readonly devices?: readonly GpuDevice[] | undefined;
  /** True if the machine has failed because no offer could describe it, such as with mixed cards. */
  readonly isMisdescribed?: boolean;
}

/** GPU test results, keyed by the `id` that `gpuSetOf` returns. */
export type GpuVerdicts = ReadonlyMap<string, GpuVerdict>;

/** The GPUs of one machine, which are tested together. */
export interface GpuSet {
  readonly id: string;
  readonly host: string;
  readonly isSimulated: boolean;
  readonly addsCudaTorch?: boolean;
  /** How many whole GPUs the kubelet offers, free or not. */
  readonly wholeGpus?: number | undefined;
}

export const machineHostnameOf = ({ metadata }: KubeNodeJson): string =>
  metadata?.labels?.[HOSTNAME_LABEL] ?? metadata?.name ?? "";

/** Identifies a machine's GPUs. The id changes with their number, kind or driver, and with each reboot. */
export function gpuSetOf(node: KubeNodeJson): GpuSet {
  const labels = node.metadata?.labels ?? {};
  const host = machineHostnameOf(node);
  const kinds = gpuKindsOf(node).map((kind) => [kind.resource, kind.count, kind.labels]);
  const driver = Object.entries(labels).filter(([key]) => key.startsWith("nvidia.com/cuda.driver"));
  const id = JSON.stringify([
    host,
    node.status?.nodeInfo?.bootID,
    kinds,
    driver,
    driverCudaVersionOf(node)?.version,
  ]);
  const wholeGpus = gpuKindsOf(node).find((kind) => !isMigSlice(kind))?.count;
  return {
    id,
    host,
    wholeGpus,
    isSimulated: labels[SIMULATED_GPUS_LABEL] === "true",
    ...(labels[CUDA_TORCH_LABEL] === "true" && { addsCudaTorch: true }),
  };
}

/** GPUs of one kind. If they were measured, `labelled` is what the machine's labels say about them. */
export type MeasuredGpus = OfferedGpus & { readonly labelled?: GpuKind };

/** Returns a machine's kinds of GPUs as its test has measured them. Until then, and for MIG slices, its labels count. */
export function measuredGpusOf(node: KubeNodeJson, verdicts: GpuVerdicts | undefined): MeasuredGpus[] {
  const { devices = [] } = verdicts?.get(gpuSetOf(node).id) ?? {};
  const [capability, ...others] = new Set(devices.map((device) => device.capability));
  return gpuKindsOf(node).map((claimed) => {
    const kind = capability === undefined || others.length > 0 ? claimed : { ...claimed, capability };
    const measured = isMigSlice(kind) ? undefined : measuredKindOf(devices, kind);
    const { gpuModel, gpuMemoryMiB } = kind;
    return measured === undefined ? kind : { ...kind, ...measured, labelled: { gpuModel, gpuMemoryMiB } };
  });
}
