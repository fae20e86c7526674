import { type GpuWish, isGpuWanted, type Machine, type Resources } from "@dekuper/protocol";

/** The processors, memory and disk of one worker. */
export type Size = Pick<Resources, "vCpus" | "memoryMiB" | "storageMiB">;
export const SIZE_KINDS = ["vCpus", "memoryMiB", "storageMiB"] as const;
/** Their names in a task file. */
export const SIZE_FIELDS = { vCpus: "cpu", memoryMiB: "memory", storageMiB: "storage" } as const;

const GIB = 1024;
/** What a task without GPUs gets if its file names nothing. Releases up to 0.2.0 gave it to every task. */
export const PLAIN_SIZE: Size = { vCpus: 1, memoryMiB: GIB, storageMiB: 2 * GIB };
/** What a training needs at least, and what it would like for each GPU. */
export const TRAINING_SIZE: Size = { vCpus: 2, memoryMiB: 8 * GIB, storageMiB: 10 * GIB };
const FOR_EACH_GPU: Size = { vCpus: 8, memoryMiB: 32 * GIB, storageMiB: 100 * GIB };
/** Part of a GPU's share of its machine to ask for. The rest is for the provider's own pods. */
const ROOM = 0.8;
/** The most that a spec can name. */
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
 * Returns what a worker with so many GPUs gets. On a `machine`, that stays within their share of it, because a larger share would
 * cost more. The disk also holds `filledMiB`, the files with which the worker begins.
 */
export function sizeForGpus(gpus: number, machine?: Machine, filledMiB = 0): Size {
  return sizeWith((kind) => {
    const wanted = gpus * FOR_EACH_GPU[kind] + (kind === "storageMiB" ? filledMiB : 0);
    return whole(kind, machine ? Math.min(wanted, (ROOM * machine[kind] * gpus) / machine.gpus) : wanted);
  });
}

/** Returns resources to write into a new task file: those of its GPUs on a usual machine of the market. `least` has memory and storage in GiB. */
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
