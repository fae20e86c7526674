import type { Machine } from "@dekuper/protocol";

/** A machine as the daemon knows it. */
export interface ClusterMachine extends Machine {
  /** Name of its RDMA fabric. */
  readonly fabric?: string | undefined;
}

/**
 * Names the pool of a machine: all machines with its kind of GPU, on its fabric. A worker has one price in a pool, and a lease's
 * pods stay in the pools that its price covers.
 */
export function poolOf({
  gpuModel,
  gpuMemoryMiB,
  fabric,
}: Pick<ClusterMachine, "gpuModel" | "gpuMemoryMiB" | "fabric">): string {
  return [gpuModel, gpuMemoryMiB, fabric].join("/");
}
