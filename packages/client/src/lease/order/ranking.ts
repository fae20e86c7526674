import { loadingSeconds } from "@dekuper/protocol";
import type { FoundOffer } from "../../model/offer.ts";
import { isLastResort } from "./fit.ts";

/** How much extra a provider that has the project's data may cost, as a fraction of the cheapest price. */
const MAX_CACHE_PREMIUM = 0.1;

const compare = (left: bigint, right: bigint): number => (left < right ? -1 : left > right ? 1 : 0);
export const hasFailedRecently = ({ record }: FoundOffer): boolean => record?.isPassedOver === true;
const pricePerWorker = ({ ratePerHour, workers }: FoundOffer): number => Number(ratePerHour) / workers;

/**
 * Sorts offers by price per worker, then by number of workers. A provider that has the project's data comes first if the
 * upload time that it saves is worth more than its extra cost over the task's `duration`. Providers come last if they
 * reach fewer of the task's hosts than others do, have too little capacity or an old driver, or failed recently.
 */
export function rankOffers(offers: readonly FoundOffer[], duration: number): FoundOffer[] {
  const fewest = Math.min(...offers.map(({ unreachable }) => unreachable?.length ?? Infinity));
  const lacksHosts = ({ unreachable = [] }: FoundOffer): boolean => unreachable.length > fewest;
  const sorted = offers.toSorted(
    (left, right) =>
      Number(lacksHosts(left)) - Number(lacksHosts(right)) ||
      Number(isLastResort(left)) - Number(isLastResort(right)) ||
      Number(hasFailedRecently(left)) - Number(hasFailedRecently(right)) ||
      compare(left.ratePerHour * BigInt(right.workers), right.ratePerHour * BigInt(left.workers)) ||
      right.workers - left.workers ||
      (right.keptBytes ?? 0) - (left.keptBytes ?? 0) ||
      Number(right.hasImage) - Number(left.hasImage),
  );
  const [cheapest] = sorted;
  const warm = sorted.find((offer) => {
    if (cheapest === undefined || hasFailedRecently(offer) || offer.workers < cheapest.workers) return false;
    if (lacksHosts(offer) || isLastResort(offer)) return false;
    const saved = loadingSeconds((offer.keptBytes ?? 0) - (cheapest.keptBytes ?? 0));
    return (
      saved > 0 &&
      pricePerWorker(offer) <= pricePerWorker(cheapest) * (1 + Math.min(MAX_CACHE_PREMIUM, saved / duration))
    );
  });
  return warm === undefined ? sorted : [warm, ...sorted.filter((offer) => offer !== warm)];
}
