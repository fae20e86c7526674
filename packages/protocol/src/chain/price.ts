import { type Machine, type Resources, roomFor } from "../task/resources.ts";
import { type Rates, rateOf } from "./money.ts";

/** A kind of machine in an offer. Nodes of release 0.1.0 name no price of its own. */
export interface PricedMachine extends Machine {
  /** Price of one of its GPUs, in token base units per hour. */
  readonly gpuHour?: bigint | undefined;
}

/**
 * Price of one worker on a machine, in token base units per hour. Besides its vCPUs, it pays for the largest share that it
 * takes of the machine's GPUs, processors, memory or disk, because nobody else can use that share of the GPUs.
 */
export function workerRateOn(machine: PricedMachine, rates: Rates, need: Resources): bigint {
  if (machine.gpuHour === undefined) return rateOf(rates, need, 1);
  const allGpus = machine.gpuHour * BigInt(machine.gpus);
  const largest = (["gpus", "vCpus", "memoryMiB", "storageMiB"] as const)
    .map((kind) => (allGpus * BigInt(need[kind])) / BigInt(Math.max(1, machine[kind])))
    .reduce((most, share) => (share > most ? share : most));
  return largest + rates.vCpuHour * BigInt(need.vCpus) || 1n;
}

/** The least that an offer asks for these workers, in token base units per hour. The node asks more if its cheapest machines are busy. */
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
