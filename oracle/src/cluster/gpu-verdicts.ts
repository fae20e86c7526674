/** The results of the node's own tests of each machine's GPUs. Capacity, offers and pod placement all depend on them. */
import type { KubeNodeJson } from "./api/kubernetes-api.ts";
import { driverCudaVersionOf, gpuKindsOf } from "./objects/gpus.ts";
import type { GpuIncompatibleImage } from "./unfit-image.ts";

export const HOSTNAME_LABEL = "kubernetes.io/hostname";
/** The label on machines of the embedded cluster whose GPUs are simulated and cannot run kernels. */
export const SIMULATED_GPUS_LABEL = "dekuper.io/simulated-gpus";

export interface GpuVerdict {
  /** `untested` means that a pod can get the GPUs, but no test kernel has run on them yet. */
  readonly state: "untested" | "passed" | "failed";
  readonly unfit?: GpuIncompatibleImage | undefined;
}

/** GPU test results, keyed by the `id` that `gpuSetOf` returns. */
export type GpuVerdicts = ReadonlyMap<string, GpuVerdict>;

/** The GPUs of one machine, which are tested together. */
export interface GpuSet {
  readonly id: string;
  readonly host: string;
  readonly isSimulated: boolean;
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
  return { id, host, isSimulated: labels[SIMULATED_GPUS_LABEL] === "true" };
}
