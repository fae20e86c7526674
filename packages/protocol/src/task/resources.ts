import { z } from "zod";
import { count, passthroughObject } from "../base/codecs.ts";
import { describeCapability, hasCapability } from "./capability.ts";
import { advertisedGpuGb, type GpuKind, isGpuWanted } from "./gpu.ts";

/** How pods are isolated from their machine, the weakest first. */
export const isolationClasses = ["container", "user-namespace", "sandbox", "tee"] as const;
export type Isolation = (typeof isolationClasses)[number];

/** A version of CUDA, such as `12.4`. */
const cudaVersionSchema = z.string().regex(/^\d{1,3}\.\d{1,3}$/);

/** Tells whether a driver that supports CUDA up to version `newest` can run programs that need version `needed`. */
export function runsCuda(newest: string | undefined, needed: string | undefined): boolean {
  return needed === undefined || (newest ?? "").localeCompare(needed, "en", { numeric: true }) >= 0;
}

/** What one worker of a task needs. */
export const resourcesSchema = passthroughObject({
  gpus: count(1024),
  /** The acceptable GPU models, such as `H100 or 24GB+`. An empty string accepts any. See `isGpuWanted`. */
  gpuModel: z.string().max(255),
  vCpus: count(4096).min(1),
  memoryMiB: count(64 * 1024 * 1024).min(16),
  storageMiB: count(1024 * 1024 * 1024).min(1),
  /** The size of /dev/shm, which counts towards memory. 0 means half of the memory. */
  shmMiB: count(64 * 1024 * 1024),
  /** Minimum isolation. */
  isolation: z.enum(isolationClasses),
  /** The minimum CUDA version that the machine's driver must support. */
  cuda: cudaVersionSchema.optional(),
  /** The GPUs' least compute capability, such as `7.5`, or a range such as `5.0-9.0`. */
  capability: z
    .string()
    .regex(/^\d{1,2}\.\d(-\d{1,2}\.\d)?$/)
    .optional(),
  /** With `rdma`, each worker takes a whole machine, and all workers at one provider share an InfiniBand or RoCE fabric. */
  interconnect: z.string().max(40).optional(),
}).refine(({ shmMiB, memoryMiB }) => shmMiB <= memoryMiB, {
  path: ["shmMiB"],
  message: "expected at most the memory, which it counts as",
});
export type Resources = z.infer<typeof resourcesSchema>;

/** The resources that tasks can use on one kind of a provider's machines. */
export const machineSchema = z.object({
  gpus: count(1024),
  /** The GPU's short name (see `gpuModelOf`), or an empty string if the machine has no GPUs. */
  gpuModel: z.string().max(63),
  /** Memory of each GPU. */
  gpuMemoryMiB: count(2 ** 30).optional(),
  /** The GPUs' compute capability, such as 8.9. */
  capability: z.number().min(1).max(100).optional(),
  /** True if the GPUs are only scheduled and billed, and no devices exist. */
  isSimulated: z.boolean().optional(),
  /** True if only a request that names the model gets these GPUs. See `isGpuWanted`. */
  isByNameOnly: z.boolean().optional(),
  /** The newest CUDA version that the machine's driver supports. */
  cuda: cudaVersionSchema.optional(),
  /** Set to `rdma` if InfiniBand or RoCE is available to workers that take all of the machine's GPUs. */
  interconnect: z.string().max(40).optional(),
  vCpus: count(4096),
  memoryMiB: count(64 * 1024 * 1024),
  storageMiB: count(1024 * 1024 * 1024),
  /** How many machines of this type the provider has. */
  count: count(65_536).min(1).default(1),
});
export type Machine = z.infer<typeof machineSchema>;

/** Why a provider cannot run a task, with the required and the available value. */
export interface Misfit {
  readonly reason:
    | "isolation"
    | "gpu-model"
    | "capability"
    | "cuda"
    | "interconnect"
    | "whole-machine"
    | "gpus"
    | "vcpus"
    | "memory"
    | "storage"
    | "workers"
    | "network"
    | "host-set";
  readonly needs: string;
  readonly has: string;
}

/**
 * Returns why these workers do not fit on a provider's machines, or undefined if they do. If no machine type fits, it
 * reports on the closest match. Client and daemon both use this function.
 */
export function misfitOf(
  need: Resources,
  workers: number,
  node: { readonly isolation: Isolation; readonly machines: readonly Machine[] },
): Misfit | undefined {
  if (isolationClasses.indexOf(need.isolation) > isolationClasses.indexOf(node.isolation))
    return { reason: "isolation", needs: need.isolation, has: node.isolation };
  const isWanted = (machine: Machine): boolean => machine.gpus > 0 && isGpuWanted(need.gpuModel, machine);
  const unnamed = node.machines.find(
    (machine) => need.gpus > 0 && !isWanted(machine) && isWanted({ ...machine, isByNameOnly: false }),
  );
  // GPUs that only lack their name in the request are never the closest match, or they would hide what the others lack.
  const candidates = unnamed === undefined ? node.machines : node.machines.filter(isWanted);
  const byName = unnamed && `${describeGpu(unnamed)}, which a task must name`;
  if (byName !== undefined && candidates.length === 0)
    return {
      reason: "gpu-model",
      needs: need.gpuModel || (unnamed?.isSimulated ? "real" : "other"),
      has: byName,
    };
  const misfits = candidates.map((machine) => unmetRequirements(need, machine));
  if (misfits.length === 0) return { reason: "vcpus", needs: `${need.vCpus}`, has: "0" };
  const closest = misfits.reduce((best, other) => (other.length < best.length ? other : best))[0];
  if (closest !== undefined)
    return byName && closest.reason === "gpus"
      ? { ...closest, has: `${closest.has}, apart from ${byName}` }
      : closest;
  const room = node.machines.reduce((sum, machine) => sum + machine.count * roomFor(need, machine), 0);
  return room < workers ? { reason: "workers", needs: `${workers}`, has: `${room}` } : undefined;
}

/** Returns how many workers fit on one machine. */
export function roomFor(need: Resources, machine: Machine): number {
  if (unmetRequirements(need, machine).length > 0) return 0;
  const { gpus, vCpus, memoryMiB, storageMiB } = machine;
  const shares = [vCpus / need.vCpus, memoryMiB / need.memoryMiB, storageMiB / need.storageMiB];
  return Math.floor(Math.min(...shares, need.gpus === 0 ? Number.POSITIVE_INFINITY : gpus / need.gpus));
}

function unmetRequirements(need: Resources, machine: Machine): Misfit[] {
  const misfits: Misfit[] = [];
  if (need.gpus > 0 && !isGpuWanted(need.gpuModel, machine))
    misfits.push({ reason: "gpu-model", needs: need.gpuModel || "whole", has: describeGpu(machine) });
  if (need.capability !== undefined && !hasCapability(machine, need.capability)) {
    const has = machine.capability?.toFixed(1) ?? "none";
    misfits.push({ reason: "capability", needs: describeCapability(need.capability), has });
  }
  if (need.cuda !== undefined && !runsCuda(machine.cuda, need.cuda))
    misfits.push({ reason: "cuda", needs: need.cuda, has: machine.cuda ?? "no version" });
  if (need.interconnect !== undefined && need.interconnect !== machine.interconnect)
    misfits.push({ reason: "interconnect", needs: need.interconnect, has: machine.interconnect ?? "none" });
  else if (need.interconnect !== undefined && need.gpus < machine.gpus)
    misfits.push({ reason: "whole-machine", needs: `${need.gpus}`, has: `${machine.gpus}` });
  const amounts = [
    ["gpus", need.gpus, machine.gpus, ""],
    ["vcpus", need.vCpus, machine.vCpus, ""],
    ["memory", need.memoryMiB, machine.memoryMiB, " MiB"],
    ["storage", need.storageMiB, machine.storageMiB, " MiB"],
  ] as const;
  for (const [reason, needs, has, unit] of amounts)
    if (needs > has) misfits.push({ reason, needs: `${needs}${unit}`, has: `${has}${unit}` });
  return misfits;
}

/** Describes GPUs as a task file would, such as `T4 16GB`, and says if they are simulated. */
export function describeGpu({ gpuModel, gpuMemoryMiB, isSimulated }: GpuKind): string {
  const memory = gpuMemoryMiB && `${advertisedGpuGb(gpuMemoryMiB)}GB`;
  return markSimulated([gpuModel, memory].filter(Boolean).join(" ") || "none", { isSimulated });
}

export const markSimulated = (label: string, { isSimulated }: Pick<GpuKind, "isSimulated">): string =>
  isSimulated ? `${label} (simulated)` : label;
