import { type Envelope, type Machine, type Resources, roomFor } from "@dekuper/protocol";
import { type ClusterMachine, machinePoolOf } from "../../cluster/pools.ts";

/** What a lease needs: the number of workers, and the resources of each. */
export type ResourceDemand = Pick<Envelope, "resources" | "workers"> & {
  /** The machine pools (instance types) in which the workers may run. Defaults to all pools. */
  readonly pools?: readonly string[] | undefined;
};

export const gpusOf = ({ resources, workers }: ResourceDemand): number => resources.gpus * workers;

/**
 * Tells whether the workers of all these leases fit on the machines together. It places the largest workers first, each on
 * the machine where it leaves the least capacity free.
 */
export function hasCapacityForAll(
  machines: readonly ClusterMachine[],
  needs: readonly ResourceDemand[],
): boolean {
  const free = machines.flatMap((machine) => Array.from({ length: machine.count }, () => ({ ...machine })));
  for (const { resources, workers, pools } of needs.toSorted(byWorkerSize).reverse()) {
    let left = workers;
    for (const machine of free.toSorted(bySize)) {
      if (left === 0) break;
      if (pools?.includes(machinePoolOf(machine)) === false) continue;
      const placed = Math.min(left, roomFor(resources, machine));
      subtractResources(machine, resources, placed);
      left -= placed;
    }
    if (left > 0) return false;
  }
  return true;
}

export function subtractResources(
  machine: { -readonly [Key in keyof Machine]: Machine[Key] },
  each: Resources,
  workers: number,
): void {
  if (each.gpus * workers > 0) machine.interconnect = undefined; // the interconnect needs all of the machine's GPUs to be free
  machine.gpus -= each.gpus * workers;
  machine.vCpus -= each.vCpus * workers;
  machine.memoryMiB -= each.memoryMiB * workers;
  machine.storageMiB -= each.storageMiB * workers;
}

type ResourceSize = Pick<Machine, "gpus" | "vCpus" | "memoryMiB">;

function bySize(one: ResourceSize, other: ResourceSize): number {
  return one.gpus - other.gpus || one.vCpus - other.vCpus || one.memoryMiB - other.memoryMiB;
}

const byWorkerSize = (one: ResourceDemand, other: ResourceDemand) => bySize(one.resources, other.resources);
