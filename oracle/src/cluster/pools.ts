import type { Machine } from "@dekuper/protocol";
import type { GpuSet, GpuVerdict } from "./gpu-verdicts.ts";
import type { GpuIncompatibleImage } from "./unfit-image.ts";

/** A machine as the daemon knows it. */
export interface ClusterMachine extends Machine {
  /** The name of the machine's RDMA fabric. */
  readonly fabric?: string | undefined;
  readonly unfit?: GpuIncompatibleImage | undefined;
  /**
   * Identifies the machine's GPUs for testing. `withheld` gives the free GPUs that are excluded from `gpus`, and their
   * test state. Both are set only in the free capacity of a node that tests its GPUs.
   */
  readonly gpuSet?: GpuSet;
  readonly withheld?: { readonly gpus: number; readonly state: GpuVerdict["state"] };
}

/**
 * Returns the key of a machine's pool: all machines with the same kind of GPU on the same RDMA fabric. A worker costs the
 * same throughout a pool, and a lease's pods stay in the pools that its price covers.
 */
export function machinePoolOf({
  gpuModel,
  gpuMemoryMiB,
  fabric,
}: Pick<ClusterMachine, "gpuModel" | "gpuMemoryMiB" | "fabric">): string {
  return [gpuModel, gpuMemoryMiB, fabric].join("/");
}
