import { type GpuWish, isGpuWanted, type Machine } from "@dekuper/protocol";

/** What a task gets at least, and what it would like for each GPU. Memory and storage are in GiB. */
const LEAST = { cpu: 2, memory: 8, storage: 10 };
const FOR_EACH_GPU = { cpu: 8, memory: 32, storage: 100 };
/** Part of a GPU's share of its machine to ask for. The rest is for the provider's own pods. */
const ROOM = 0.8;

/**
 * Returns the resources of a new task file. They grow with its GPUs, but stay within those GPUs' share of a usual machine of the market,
 * because a larger share would cost more.
 */
export function resourcesFor(
  { count, model }: GpuWish,
  machines: readonly Machine[],
  least = LEAST,
): { cpu: number; memory: string; storage: string; duration: string } {
  const fitting = machines.filter(
    (machine) => count > 0 && machine.gpus >= count && isGpuWanted(model, machine),
  );
  const amountOf = (kind: keyof typeof LEAST, has: (machine: Machine) => number) => {
    const shares = fitting
      .map((machine) => (ROOM * has(machine) * count) / machine.gpus)
      .sort((one, other) => one - other);
    const usual = shares[(shares.length - 1) >> 1] ?? Number.POSITIVE_INFINITY;
    return Math.max(least[kind], Math.floor(Math.min(count * FOR_EACH_GPU[kind], usual)));
  };
  return {
    cpu: amountOf("cpu", ({ vCpus }) => vCpus),
    memory: `${amountOf("memory", ({ memoryMiB }) => memoryMiB / 1024)}Gi`,
    storage: `${amountOf("storage", ({ storageMiB }) => storageMiB / 1024)}Gi`,
    duration: "1h",
  };
}

/** Signs that a script starts its own processes, or spreads one model over all GPUs. */
const STARTS_ITSELF =
  /\b(?:mp|multiprocessing)\.(?:spawn|start_processes)\b|\bdevice_map\s*=\s*["'](?:auto|balanced)/;
const JOINS_A_GROUP = /\binit_process_group\(/;
const CAN_JOIN_A_GROUP = /\bAccelerator\(|^\s*from (?:transformers|trl) import[\s\S]*Trainer\(/m;

/** Returns the program that starts a Python script on so many GPUs. */
export function pythonStarter(script: string, gpus: number): "python3" | "torchrun" {
  const code = script.replace(/^\s*#.*/gm, "");
  const isDistributed = (gpus > 0 && JOINS_A_GROUP.test(code)) || (gpus > 1 && CAN_JOIN_A_GROUP.test(code));
  return isDistributed && !STARTS_ITSELF.test(code) ? "torchrun" : "python3";
}
