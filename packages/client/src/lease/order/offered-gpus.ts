/**
 * Works out which GPUs a price buys. A node's answer has only a price, so it is compared with the machines and prices that the
 * node publishes, which works with every release. If several models remain possible, all of them are named.
 */

import {
  describeGpu,
  type GpuKind,
  type NodeOffer,
  type Resources,
  roomFor,
  workerRateOn,
} from "@dekuper/protocol";
import type { Market } from "../../chain/market.ts";
import type { FoundOffer } from "../../model/offer.ts";

type Price = Pick<FoundOffer, "workers" | "ratePerHour">;

/** Returns a GPU's model and memory, such as `H100 80GB`. The provider wrote the model, so control characters are removed. */
export const gpuLabelOf = (kind: GpuKind): string =>
  describeGpu({ ...kind, gpuModel: kind.gpuModel.replace(/\p{C}/gu, "") || "unnamed GPU" });

/**
 * Describes each worker's GPUs, such as `2x H100 80GB`. Without a `price`, it names all models that fit. Returns undefined if
 * the task needs no GPU, or if no machine fits.
 */
export function offeredGpus(
  { machines, rates }: Pick<NodeOffer, "machines" | "rates">,
  need: Resources,
  price?: Price,
): string | undefined {
  if (need.gpus === 0) return undefined;
  const { workers = 1, ratePerHour = 0n } = price ?? {};
  const fitting = machines
    .filter((machine) => roomFor(need, machine) > 0)
    .map((machine) => ({ machine, rate: workerRateOn(machine, rates, need) * BigInt(workers) }));
  // A node may put some of several workers on cheaper machines, and still charges the highest rate for all.
  const possible = fitting.some(({ rate }) => rate === ratePerHour)
    ? fitting.filter(({ rate }) => rate === ratePerHour || (workers > 1 && rate < ratePerHour))
    : fitting;
  const labels = new Set(possible.map(({ machine }) => gpuLabelOf(machine)));
  return labels.size === 0 ? undefined : `${need.gpus}x ${[...labels].join(" or ")}`;
}

/** Like `offeredGpus`, but reads the node's machines from the registry. Returns undefined if that fails. */
export async function lookUpGpus(
  market: Pick<Market, "node">,
  need: Resources,
  price: Price & Pick<FoundOffer, "node">,
): Promise<string | undefined> {
  if (need.gpus === 0) return undefined;
  const node = await market.node(price.node).catch(() => undefined); // the model's name is only for display
  return node?.offer && offeredGpus(node.offer, need, price);
}

/** Describes each worker's GPUs in a run that uses, or may use, any of these offers. */
export const gpusOfOffers = (offers: readonly Pick<FoundOffer, "gpu">[]): string | undefined =>
  [...new Set(offers.flatMap(({ gpu }) => gpu ?? []))].join(" or ") || undefined;

/** Counts the GPUs of all of a run's workers, as in `4x H100 80GB + 2x L40S 48GB`. Each lease stores those of one worker. */
export function gpusOfRun(leases: readonly Pick<FoundOffer, "gpu" | "workers">[]): string | undefined {
  const kinds = [...Map.groupBy(leases, ({ gpu }) => gpu)].flatMap(([gpu, alike]) => {
    const workers = alike.reduce((sum, lease) => sum + lease.workers, 0);
    return gpu?.replace(/^\d+/, (each) => `${Number(each) * workers}`) ?? [];
  });
  return kinds.join(" + ") || undefined;
}
