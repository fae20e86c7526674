import { type Machine, type Resources, roomFor } from "../task/resources.ts";
import { type Rates, rateOf } from "./money.ts";

/** A machine type in an offer. */
export interface PricedMachine extends Machine {
  /** The price per GPU, in token base units per hour. Unset for a machine without GPUs. */
  readonly gpuHour?: bigint | undefined;
}

/**
 * Returns the price of one worker on a machine, in token base units per hour. The worker pays for its vCPUs, plus a
 * fraction of all the machine's GPUs. That fraction is its largest share of any resource (GPUs, vCPUs, memory or disk),
 * because nobody else can use that fraction of the GPUs.
 */
export function workerRateOn(machine: PricedMachine, rates: Rates, need: Resources): bigint {
  if (machine.gpuHour === undefined) return rateOf(rates, need, 1);
  const allGpus = machine.gpuHour * BigInt(machine.gpus);
  const largest = (["gpus", "vCpus", "memoryMiB", "storageMiB"] as const)
    .map((kind) => (allGpus * BigInt(need[kind])) / BigInt(Math.max(1, machine[kind])))
    .reduce((most, share) => (share > most ? share : most));
  return largest + rates.vCpuHour * BigInt(need.vCpus) || 1n;
}

/**
 * Returns an offer's lowest price for these workers, in token base units per hour. The node quotes more if its cheapest
 * machines are busy.
 */
export function lowestRateOf(
  { rates, machines }: { readonly rates: Rates; readonly machines: readonly PricedMachine[] },
  need: Resources,
  workers: number,
): bigint {
  const [first, ...others] = machines
    .filter((machine) => roomFor(need, machine) > 0)
    .map((machine) => workerRateOn(machine, rates, need));
  if (first === undefined) return rateOf(rates, need, workers);
  return others.reduce((least, rate) => (rate < least ? rate : least), first) * BigInt(workers);
}

/** The largest controller of managed runs that a node may run for the price of its vCPU. See `controllerSlots`. */
export const SMALL_CONTROLLER = { vCpus: 1, memoryMiB: 2_048, storageMiB: 16_384 } as const;
