import type { GpuKind, Machine } from "@dekuper/protocol";
import { describesGpu } from "./gpu-devices.ts";
import type { GpuSet, GpuVerdict } from "./gpu-verdicts.ts";
import type { GpuIncompatibleImage } from "./unfit-image.ts";

/** A machine as the daemon knows it. */
export interface ClusterMachine extends Machine {
  /** The name of the machine's RDMA fabric. */
  readonly fabric?: string | undefined;
  /** What the labels say about GPUs that were measured. */
  readonly labelled?: GpuKind | undefined;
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
 *
 * Leases store these keys, so a measurement that confirms the labels does not change the key.
 */
export function machinePoolOf(
  machine: Pick<ClusterMachine, "gpuModel" | "gpuMemoryMiB" | "fabric" | "labelled">,
): string {
  const { labelled, fabric } = machine;
  const { gpuModel, gpuMemoryMiB } = labelled && describesGpu(labelled, machine) ? labelled : machine;
  return [gpuModel, gpuMemoryMiB, fabric].join("/");
}
