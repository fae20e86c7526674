import { type GpuWish, isGpuWanted } from "./gpu.ts";
import type { Machine, Resources } from "./resources.ts";

/** The CPUs, memory and disk of one worker. */
export type WorkerSize = Pick<Resources, "vCpus" | "memoryMiB" | "storageMiB">;
export const SIZE_KINDS = ["vCpus", "memoryMiB", "storageMiB"] as const;
/** The task file's field for each resource. */
export const SIZE_FIELDS = { vCpus: "cpu", memoryMiB: "memory", storageMiB: "storage" } as const;

const MIB_PER_GIB = 1024;
/** The default size for a task without GPUs. Releases up to 0.2.0 use it for every task. */
export const DEFAULT_CPU_TASK_SIZE: WorkerSize = {
  vCpus: 1,
  memoryMiB: MIB_PER_GIB,
  storageMiB: 2 * MIB_PER_GIB,
};
/** The smallest size that is adequate for training. */
export const MIN_TRAINING_SIZE: WorkerSize = {
  vCpus: 2,
  memoryMiB: 8 * MIB_PER_GIB,
  storageMiB: 10 * MIB_PER_GIB,
};
const PREFERRED_SIZE_PER_GPU: WorkerSize = {
  vCpus: 8,
  memoryMiB: 32 * MIB_PER_GIB,
  storageMiB: 100 * MIB_PER_GIB,
};
/** How much of a GPU's share of its machine to request. The rest is left for the provider's own pods. */
const USABLE_FRACTION = 0.8;
/** The largest vCPU count that a task spec allows. */
const MAX_VCPUS = 4096;

export const buildSize = (amountOf: (kind: keyof WorkerSize) => number): WorkerSize => ({
  vCpus: amountOf("vCpus"),
  memoryMiB: amountOf("memoryMiB"),
  storageMiB: amountOf("storageMiB"),
});

/** Rounds down to whole vCPUs or GiB. */
export const roundDownResource = (kind: keyof WorkerSize, amount: number): number =>
  kind === "vCpus" ? Math.floor(Math.min(amount, MAX_VCPUS)) : MIB_PER_GIB * Math.floor(amount / MIB_PER_GIB);

/**
 * Returns the default size of a worker with this many GPUs. If `machine` is given, the size stays within those GPUs' share
 * of it, because a larger share would cost more. `filledMiB`, the size of the worker's initial files, is added to the
 * disk. `perGpu` jobs divide a GPU's share among them.
 */
export function sizeForGpus(gpus: number, machine?: Machine, filledMiB = 0, perGpu = 1): WorkerSize {
  const share = gpus / perGpu;
  return buildSize((kind) => {
    const wanted = share * PREFERRED_SIZE_PER_GPU[kind] + (kind === "storageMiB" ? filledMiB : 0);
    return roundDownResource(
      kind,
      machine ? Math.min(wanted, (USABLE_FRACTION * machine[kind] * share) / machine.gpus) : wanted,
    );
  });
}

/**
 * Suggests resources for a new task file: the median size for its GPUs across the market's machines. `least` sets the
 * minimums, with memory and storage in GiB.
 */
export function suggestResources(
  { count, model }: GpuWish,
  machines: readonly Machine[],
  least = { cpu: 2, memory: 8, storage: 10 },
): { cpu: number; memory: string; storage: string; duration: string } {
  const sizes = machines
    .filter((machine) => count > 0 && machine.gpus >= count && isGpuWanted(model, machine))
    .map((machine) => sizeForGpus(count, machine));
  const usual = buildSize((kind) => {
    const amounts = sizes.map((size) => size[kind]).sort((one, other) => one - other);
    return amounts[(amounts.length - 1) >> 1] ?? sizeForGpus(count)[kind];
  });
  return {
    cpu: Math.max(least.cpu, usual.vCpus),
    memory: `${Math.max(least.memory, usual.memoryMiB / MIB_PER_GIB)}Gi`,
    storage: `${Math.max(least.storage, usual.storageMiB / MIB_PER_GIB)}Gi`,
    duration: "1h",
  };
}
