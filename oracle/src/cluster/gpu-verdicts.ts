/** The results of the node's own tests of each machine's GPUs. Capacity, offers and pod placement all depend on them. */
import type { WireNode } from "./api/kubernetes-api.ts";
import { cudaOf, gpuKindsOf } from "./objects/gpus.ts";
import type { UnfitImage } from "./unfit-image.ts";

export const HOSTNAME = "kubernetes.io/hostname";
/** The label on machines of the embedded cluster whose GPUs are simulated and cannot run kernels. */
export const SIMULATED_GPUS = "dekuper.io/simulated-gpus";

export interface GpuVerdict {
  /** `untested` means that a pod can get the GPUs, but no test kernel has run on them yet. */
  readonly state: "untested" | "passed" | "failed";
  readonly unfit?: UnfitImage | undefined;
}

/** GPU test results, keyed by the `id` that `gpuSetOf` returns. */
export type GpuVerdicts = ReadonlyMap<string, GpuVerdict>;

/** The GPUs of one machine, which are tested together. */
export interface GpuSet {
  readonly id: string;
  readonly host: string;
  readonly isSimulated: boolean;
}

export const hostOf = ({ metadata }: WireNode): string =>
  metadata?.labels?.[HOSTNAME] ?? metadata?.name ?? "";

/** Identifies a machine's GPUs. The id changes with their number, kind or driver, and with each reboot. */
export function gpuSetOf(node: WireNode): GpuSet {
  const labels = node.metadata?.labels ?? {};
  const host = hostOf(node);
  const kinds = gpuKindsOf(node).map((kind) => [kind.resource, kind.count, kind.labels]);
  const driver = Object.entries(labels).filter(([key]) => key.startsWith("nvidia.com/cuda.driver"));
  const id = JSON.stringify([host, node.status?.nodeInfo?.bootID, kinds, driver, cudaOf(node)?.version]);
  return { id, host, isSimulated: labels[SIMULATED_GPUS] === "true" };
}
