import { loadingSeconds } from "@dekuper/protocol";
import type { FoundOffer } from "../../model/offer.ts";
import { isLastResort } from "./fit.ts";

/** How much extra a provider that has the project's data may cost, as a fraction of the cheapest price. */
const MAX_CACHE_PREMIUM = 0.1;

/** The work that one failure is taken to cost: the time since the last checkpoint, and a new start. */
const LOST_SECONDS_PER_FAILURE = 3_600;

/** Compares prices per worker exactly. */
export const byPrice = (left: FoundOffer, right: FoundOffer): number =>
  Number(left.ratePerHour * BigInt(right.workers) - right.ratePerHour * BigInt(left.workers));
export const hasFailedRecently = ({ record }: FoundOffer): boolean => record?.isPassedOver === true;
const pricePerWorker = ({ ratePerHour, workers }: FoundOffer): number => Number(ratePerHour) / workers;

/**
 * Estimates the work that a run would lose at a provider, as a fraction of the run: its failures per second, times what each
 * costs. Every node is credited with twice that cost in faultless time, so that a single failure adds at most a half.
 */
export function expectedLossOf({ record }: FoundOffer, duration: number): number {
  const { failures = 0, seconds = 0 } = record?.recent ?? {};
  const lost = Math.min(duration, LOST_SECONDS_PER_FAILURE);
  return failures === 0 ? 0 : (failures * lost) / (seconds + 2 * lost);
}

const expectedCostOf = (offer: FoundOffer, duration: number): number =>
  pricePerWorker(offer) * (1 + expectedLossOf(offer, duration));

/**
 * Sorts offers by price per worker plus expected lost work, then by number of workers. A provider that has the project's data
 * comes first if the upload time that it saves is worth more than its extra cost over the task's `duration`. Providers come
 * last if they reach fewer of the task's hosts than others do, have too little capacity or an old driver, or have just failed.
 */
export function rankOffers(offers: readonly FoundOffer[], duration: number): FoundOffer[] {
  const fewest = Math.min(...offers.map(({ unreachable }) => unreachable?.length ?? Infinity));
  const lacksHosts = ({ unreachable = [] }: FoundOffer): boolean => unreachable.length > fewest;
  const lossOf = (offer: FoundOffer): number => expectedLossOf(offer, duration);
  const costOf = (offer: FoundOffer): number => expectedCostOf(offer, duration);
  const byCost = (left: FoundOffer, right: FoundOffer): number =>
    lossOf(left) === lossOf(right)
      ? byPrice(left, right)
      : costOf(left) - costOf(right) || lossOf(left) - lossOf(right);
  const sorted = offers.toSorted(
    (left, right) =>
      Number(lacksHosts(left)) - Number(lacksHosts(right)) ||
      Number(isLastResort(left)) - Number(isLastResort(right)) ||
      Number(hasFailedRecently(left)) - Number(hasFailedRecently(right)) ||
      Number(right.sharesGpu ?? false) - Number(left.sharesGpu ?? false) ||
      byCost(left, right) ||
      right.workers - left.workers ||
      (right.keptBytes ?? 0) - (left.keptBytes ?? 0) ||
      Number(right.hasImage) - Number(left.hasImage),
  );
  const [cheapest] = sorted;
  const warm = sorted.find((offer) => {
    if (cheapest === undefined || hasFailedRecently(offer) || offer.workers < cheapest.workers) return false;
    if (cheapest.sharesGpu) return false;
    if (lacksHosts(offer) || isLastResort(offer)) return false;
    const saved = loadingSeconds((offer.keptBytes ?? 0) - (cheapest.keptBytes ?? 0));
    return (
      saved > 0 && costOf(offer) <= costOf(cheapest) * (1 + Math.min(MAX_CACHE_PREMIUM, saved / duration))
    );
  });
  return warm === undefined ? sorted : [warm, ...sorted.filter((offer) => offer !== warm)];
}

/** Explains why providers that ask no more than a chosen one have lost to it, if their track record is the reason. */
export function describePassedOver(
  { offers, hires }: { readonly offers: readonly FoundOffer[]; readonly hires: number },
  duration: number,
): string[] {
  const chosen = offers.slice(0, hires);
  const costOf = (offer: FoundOffer): number => expectedCostOf(offer, duration);
  return offers.slice(hires).flatMap((offer) => {
    const { provider, node, record } = offer;
    const dearer = chosen.filter((one) => byPrice(offer, one) <= 0);
    if (record === undefined || dearer.length === 0) return [];
    const name = provider || node;
    if (record.isPassedOver) return `${name} gave your last run there no result`;
    if (!dearer.some((one) => costOf(offer) > costOf(one))) return [];
    const percent = Math.ceil(100 * expectedLossOf(offer, duration));
    const which = record.runs === 1 ? "your only run" : `${record.failed} of your ${record.runs} runs`;
    return `${name} failed ${which} there, so lost work would add about ${percent}% to its price`;
  });
}
