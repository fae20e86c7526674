import {
  type GpuKind,
  isGpuWanted,
  type Machine,
  type PricedMachine,
  type Rates,
  type Resources,
  roomFor,
  workerRateOn,
} from "@dekuper/protocol";
import { type ClusterMachine, poolOf } from "../cluster/pools.ts";

/** A provider's prices, in token base units per hour. `gpuHour` holds for the models that `gpus` does not name. */
export interface PriceList extends Rates {
  /** By model, as tasks name them: `H100`, or `A100 80GB+`. */
  readonly gpus?: Readonly<Record<string, bigint>> | undefined;
}

/** Returns the price of a kind of GPU. If several entries match, the one that asks for the most memory counts. */
export function gpuHourOf(kind: GpuKind, { gpuHour, gpus = {} }: PriceList): bigint {
  const memoryOf = (model: string) => Number(/(\d+)GB\+$/.exec(model)?.[1] ?? 0);
  const isNamed = (model: string) => Number(!/^\d+GB\+$/.test(model));
  const [best] = Object.entries(gpus)
    .filter(([model]) => isGpuWanted(model, kind))
    .sort(([one], [other]) => isNamed(other) - isNamed(one) || memoryOf(other) - memoryOf(one));
  return best?.[1] ?? gpuHour;
}

/** Gives each kind of machine with GPUs their price. GPUs without a price are not for sale, and neither is their machine. */
export function priced<Kind extends Machine>(
  machines: readonly Kind[],
  rates: PriceList,
): (Kind & PricedMachine)[] {
  return machines.flatMap((machine) => {
    if (machine.gpus === 0) return [machine];
    const gpuHour = gpuHourOf(machine, rates);
    return gpuHour === 0n ? [] : [{ ...machine, gpuHour }];
  });
}

/** Pools in which a lease could run, and the price of one worker there, in token base units per hour. */
export interface Choice {
  readonly pools: readonly string[];
  readonly rate: bigint;
}

interface Stock {
  /** The kinds of machines, as if empty. */
  readonly machines: readonly ClusterMachine[];
  readonly rates: PriceList;
}

/**
 * Lists where a task could run, the cheapest first. A dearer choice adds dearer pools, and all workers pay the price of the
 * dearest. Workers with RDMA stay on one fabric. `only`: the pools that the lease has already.
 */
export function choicesFor(need: Resources, { machines, rates }: Stock, only?: readonly string[]): Choice[] {
  const pools = new Map<string, { readonly rate: bigint; readonly fabric: string | undefined }>();
  for (const machine of priced(machines, rates)) {
    const pool = poolOf(machine);
    if (roomFor(need, machine) === 0 || only?.includes(pool) === false) continue;
    // The scheduler may take any machine of a pool.
    const rate = workerRateOn(machine, rates, need);
    const fabric = need.interconnect === undefined ? undefined : machine.fabric;
    if (rate > (pools.get(pool)?.rate ?? 0n)) pools.set(pool, { rate, fabric });
  }
  const sorted = [...pools].sort(([, one], [, other]) => Number(one.rate - other.rate));
  const choices = sorted.flatMap(([, { rate, fabric }]) => {
    const upTo = sorted.filter(([, other]) => other.fabric === fabric && other.rate <= rate);
    const same = upTo.filter(([, other]) => other.rate === rate);
    return [same, upTo].map((entries) => ({ pools: entries.map(([pool]) => pool), rate }));
  });
  return only === undefined ? choices : choices.slice(-1);
}
