import { z } from "zod";
import { count, keepingUnknown } from "../base/codecs.ts";
import { isGpuWanted } from "./gpu.ts";

/** How pods are isolated from their machine, the weakest first. */
export const isolationClasses = ["container", "user-namespace", "sandbox", "tee"] as const;
export type Isolation = (typeof isolationClasses)[number];

/** A version of CUDA, such as `12.4`. */
const cudaVersion = z.string().regex(/^\d{1,3}\.\d{1,3}$/);

/** Tells whether a driver for CUDA `newest` runs programs that need CUDA `needed`. */
export function runsCuda(newest: string | undefined, needed: string | undefined): boolean {
  return needed === undefined || (newest ?? "").localeCompare(needed, "en", { numeric: true }) >= 0;
}

/** What one worker of a task needs. */
export const resourcesSchema = keepingUnknown({
  gpus: count(1024),
  /** Accepted models, such as `H100 or 24GB+`. Empty: any. See `isGpuWanted`. */
  gpuModel: z.string().max(255),
  vCpus: count(4096).min(1),
  memoryMiB: count(64 * 1024 * 1024).min(16),
  storageMiB: count(1024 * 1024 * 1024).min(1),
  /** Size of /dev/shm, which counts as memory; 0: half of the memory. */
  shmMiB: count(64 * 1024 * 1024),
  /** Minimum isolation. */
  isolation: z.enum(isolationClasses),
  /** The machine's driver must run at least this CUDA. */
  cuda: cudaVersion.optional(),
  /** `rdma`: each worker takes a whole machine, and all of one provider share an InfiniBand or RoCE fabric. */
  interconnect: z.string().max(40).optional(),
}).refine(({ shmMiB, memoryMiB }) => shmMiB <= memoryMiB, {
  path: ["shmMiB"],
  message: "expected at most the memory, which it counts as",
});
export type Resources = z.infer<typeof resourcesSchema>;

/** The resources that tasks can use on one kind of a provider's machines. */
export const machineSchema = z.object({
  gpus: count(1024),
  /** Short name, see `gpuModelOf`; empty without GPUs. */
  gpuModel: z.string().max(63),
  /** Memory of each GPU. */
  gpuMemoryMiB: count(2 ** 30).optional(),
  /** The newest CUDA that its driver runs. */
  cuda: cudaVersion.optional(),
  /** `rdma` if workers that take all its GPUs can have InfiniBand or RoCE. */
  interconnect: z.string().max(40).optional(),
  vCpus: count(4096),
  memoryMiB: count(64 * 1024 * 1024),
  storageMiB: count(1024 * 1024 * 1024),
  /** Number of these machines. */
  count: count(65_536).min(1).default(1),
});
export type Machine = z.infer<typeof machineSchema>;

/** Why a task does not fit, with the values behind the reason. */
export interface Misfit {
  readonly reason:
    | "isolation"
    | "gpu-model"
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
 * Returns why a provider's machines have no room for these workers, or undefined if they have. If there are
 * several reasons, it returns that of the machine that comes closest. Client and daemon both use this
 * function.
 */
export function misfitOf(
  need: Resources,
  workers: number,
  node: { readonly isolation: Isolation; readonly machines: readonly Machine[] },
): Misfit | undefined {
  if (isolationClasses.indexOf(need.isolation) > isolationClasses.indexOf(node.isolation))
    return { reason: "isolation", needs: need.isolation, has: node.isolation };
  const misfits = node.machines.map((machine) => machineMisfits(need, machine));
  if (misfits.length === 0) return { reason: "vcpus", needs: `${need.vCpus}`, has: "0" };
  const closest = misfits.reduce((best, other) => (other.length < best.length ? other : best))[0];
  if (closest !== undefined) return closest;
  const room = node.machines.reduce((sum, machine) => sum + machine.count * roomFor(need, machine), 0);
  return room < workers ? { reason: "workers", needs: `${workers}`, has: `${room}` } : undefined;
}

/** Returns how many workers fit on one machine. */
export function roomFor(need: Resources, machine: Machine): number {
  if (machineMisfits(need, machine).length > 0) return 0;
  const { gpus, vCpus, memoryMiB, storageMiB } = machine;
  const shares = [vCpus / need.vCpus, memoryMiB / need.memoryMiB, storageMiB / need.storageMiB];
  return Math.floor(Math.min(...shares, need.gpus === 0 ? Number.POSITIVE_INFINITY : gpus / need.gpus));
}

function machineMisfits(need: Resources, machine: Machine): Misfit[] {
  const misfits: Misfit[] = [];
  if (need.gpus > 0 && !isGpuWanted(need.gpuModel, machine))
    misfits.push({ reason: "gpu-model", needs: need.gpuModel || "whole", has: gpuWords(machine) });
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

/** Describes GPUs as a task file would, such as `T4 16GB`. */
function gpuWords({ gpuModel, gpuMemoryMiB }: Machine): string {
  // A GPU that is sold with 80 GB has nearly 80 GiB, which are 85 GB.
  const gigabytes = (mib: number): number =>
    Math.min(Math.floor((mib * 2 ** 20) / 1e9), 8 * Math.ceil(mib / 8192));
  const memory = gpuMemoryMiB && `${gigabytes(gpuMemoryMiB)}GB`;
  return [gpuModel, memory].filter(Boolean).join(" ") || "none";
}
