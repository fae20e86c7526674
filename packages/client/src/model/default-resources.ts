import { type GpuWish, isGpuWanted, type Machine, type Resources } from "@dekuper/protocol";

/** The CPUs, memory and disk of one worker. */
export type Size = Pick<Resources, "vCpus" | "memoryMiB" | "storageMiB">;
export const SIZE_KINDS = ["vCpus", "memoryMiB", "storageMiB"] as const;
/** The task file's field for each resource. */
export const SIZE_FIELDS = { vCpus: "cpu", memoryMiB: "memory", storageMiB: "storage" } as const;

const GIB = 1024;
/** The default size for a task without GPUs. Releases up to 0.2.0 use it for every task. */
export const PLAIN_SIZE: Size = { vCpus: 1, memoryMiB: GIB, storageMiB: 2 * GIB };
/** The smallest size that is adequate for training. */
export const TRAINING_SIZE: Size = { vCpus: 2, memoryMiB: 8 * GIB, storageMiB: 10 * GIB };
const FOR_EACH_GPU: Size = { vCpus: 8, memoryMiB: 32 * GIB, storageMiB: 100 * GIB };
/** How much of a GPU's share of its machine to request. The rest is left for the provider's own pods. */
const ROOM = 0.8;
/** The largest vCPU count that a task spec allows. */
const MAX_VCPUS = 4096;

export const sizeWith = (amountOf: (kind: keyof Size) => number): Size => ({
  vCpus: amountOf("vCpus"),
  memoryMiB: amountOf("memoryMiB"),
  storageMiB: amountOf("storageMiB"),
});

/** Rounds down to whole vCPUs or GiB. */
export const whole = (kind: keyof Size, amount: number): number =>
  kind === "vCpus" ? Math.floor(Math.min(amount, MAX_VCPUS)) : GIB * Math.floor(amount / GIB);

/**
 * Returns the default size of a worker with this many GPUs. If `machine` is given, the size stays within those GPUs' share
 * of it, because a larger share would cost more. `filledMiB`, the size of the worker's initial files, is added to the
 * disk.
 */
export function sizeForGpus(gpus: number, machine?: Machine, filledMiB = 0): Size {
  return sizeWith((kind) => {
    const wanted = gpus * FOR_EACH_GPU[kind] + (kind === "storageMiB" ? filledMiB : 0);
    return whole(kind, machine ? Math.min(wanted, (ROOM * machine[kind] * gpus) / machine.gpus) : wanted);
  });
}

/**
 * Suggests resources for a new task file: the median size for its GPUs across the market's machines. `least` sets the
 * minimums, with memory and storage in GiB.
 */
export function resourcesFor(
  { count, model }: GpuWish,
  machines: readonly Machine[],
  least = { cpu: 2, memory: 8, storage: 10 },
): { cpu: number; memory: string; storage: string; duration: string } {
  const sizes = machines
    .filter((machine) => count > 0 && machine.gpus >= count && isGpuWanted(model, machine))
    .map((machine) => sizeForGpus(count, machine));
  const usual = sizeWith((kind) => {
    const amounts = sizes.map((size) => size[kind]).sort((one, other) => one - other);
    return amounts[(amounts.length - 1) >> 1] ?? sizeForGpus(count)[kind];
  });
  return {
    cpu: Math.max(least.cpu, usual.vCpus),
    memory: `${Math.max(least.memory, usual.memoryMiB / GIB)}Gi`,
    storage: `${Math.max(least.storage, usual.storageMiB / GIB)}Gi`,
    duration: "1h",
  };
}
