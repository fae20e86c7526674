import {
  type GpuKind,
  isGpuWanted,
  type Machine,
  omittedWords,
  type PricedMachine,
  type Rates,
  type Resources,
  roomFor,
  splitGpuRequest,
  workerRateOn,
} from "@dekuper/protocol";
import { type ClusterMachine, machinePoolOf } from "../../cluster/pools.ts";
import { isControllerSized } from "./controller-slots.ts";

/** A provider's prices, in token base units per hour. `gpuHour` applies to GPU models that are not listed in `gpus`. */
export interface PriceList extends Rates {
  /** Hourly prices by GPU model, written as in task files: `H100` or `A100 80GB+`. */
  readonly gpus?: Readonly<Record<string, bigint>> | undefined;
}

/**
 * Returns the hourly price of a GPU. An entry that names its model wins, then one that names the model on its machine's labels,
 * then one that gives only memory. Among those, the fullest name wins, and then the most memory.
 */
export function gpuHourlyPrice(
  kind: GpuKind & { readonly labelled?: GpuKind | undefined },
  { gpuHour, gpus = {} }: PriceList,
): bigint {
  const entries = Object.entries(gpus).flatMap(([models, price]) =>
    models.split(" or ").map((model) => ({ model, price, ...splitGpuRequest(model) })),
  );
  const bestFor = ({ gpuModel, gpuMemoryMiB }: GpuKind, isNamed: boolean): bigint | undefined => {
    const omitted = (name: string): number => omittedWords(name, gpuModel) ?? 0;
    return entries
      .filter(
        ({ model, name }) => (name !== "") === isNamed && isGpuWanted(model, { gpuModel, gpuMemoryMiB }),
      )
      .sort((one, other) => omitted(one.name) - omitted(other.name) || other.gigabytes - one.gigabytes)[0]
      ?.price;
  };
  return (
    bestFor(kind, true) ?? (kind.labelled && bestFor(kind.labelled, true)) ?? bestFor(kind, false) ?? gpuHour
  );
}

/** Adds the GPU price to each machine type. Machines whose GPUs have no price are not for sale, and are left out. */
export function withGpuPrices<Kind extends Machine>(
  machines: readonly Kind[],
  rates: PriceList,
): (Kind & PricedMachine)[] {
  return machines.flatMap((machine) => {
    if (machine.gpus === 0) return [machine];
    const gpuHour = gpuHourlyPrice(machine, rates);
    return gpuHour === 0n ? [] : [{ ...machine, gpuHour }];
  });
}

/**
 * A set of machine pools (instance types) that could run a lease, and the price per worker there, in token base units per
 * hour.
 */
export interface PlacementOption {
  readonly pools: readonly string[];
  readonly rate: bigint;
}

interface MachineInventory {
  /** The cluster's machine types at full capacity, ignoring current usage. */
  readonly machines: readonly ClusterMachine[];
  readonly rates: PriceList;
  /** See `getsControllerSlot`. */
  readonly hasControllerSlot?: boolean | undefined;
}

/**
 * Lists the sets of machine pools that could run a task, cheapest first. Later sets add more expensive pools, and every
 * worker is charged at the highest price in the set. Workers that need RDMA stay on one fabric. `only` restricts the
 * choice to the pools already assigned to the lease.
 */
export function placementOptionsFor(
  need: Resources,
  { machines, rates, hasControllerSlot }: MachineInventory,
  only?: readonly string[],
): PlacementOption[] {
  const paysNoGpus = hasControllerSlot && isControllerSized(need);
  const pools = new Map<string, { readonly rate: bigint; readonly fabric: string | undefined }>();
  for (const machine of withGpuPrices(machines, rates)) {
    const pool = machinePoolOf(machine);
    if (roomFor(need, machine) === 0 || only?.includes(pool) === false) continue;
    // The scheduler may pick any machine in a pool, so use the pool's highest rate.
    const rate = workerRateOn(paysNoGpus ? { ...machine, gpuHour: 0n } : machine, rates, need);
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
