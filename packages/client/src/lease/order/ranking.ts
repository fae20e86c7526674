import { loadingSeconds } from "@dekuper/protocol";
import type { FoundOffer } from "../../model/offer.ts";
import { isLastResort } from "./fit.ts";

/** The most that a provider with the project's data may cost beyond the cheapest, as a share of its price. */
const MAX_PREMIUM = 0.1;

const compare = (left: bigint, right: bigint): number => (left < right ? -1 : left > right ? 1 : 0);
export const isPassedOver = ({ record }: FoundOffer): boolean => record?.isPassedOver === true;
const priceOf = ({ ratePerHour, workers }: FoundOffer): number => Number(ratePerHour) / workers;

/**
 * Sorts offers by the price of one worker, then by the number of workers. One with the project's data comes first if its higher
 * price costs less over the task's `duration` than the time of sending that data would. Those that reach fewer of the task's hosts than
 * another come after the rest, as do those with too little room or an old driver.
 */
export function ranked(offers: readonly FoundOffer[], duration: number): FoundOffer[] {
  const fewest = Math.min(...offers.map(({ unreachable }) => unreachable?.length ?? Infinity));
  const lacksHosts = ({ unreachable = [] }: FoundOffer): boolean => unreachable.length > fewest;
  const sorted = offers.toSorted(
    (left, right) =>
      Number(lacksHosts(left)) - Number(lacksHosts(right)) ||
      Number(isLastResort(left)) - Number(isLastResort(right)) ||
      Number(isPassedOver(left)) - Number(isPassedOver(right)) ||
      compare(left.ratePerHour * BigInt(right.workers), right.ratePerHour * BigInt(left.workers)) ||
      right.workers - left.workers ||
      (right.keptBytes ?? 0) - (left.keptBytes ?? 0) ||
      Number(right.hasImage) - Number(left.hasImage),
  );
  const [cheapest] = sorted;
  const warm = sorted.find((offer) => {
    if (cheapest === undefined || isPassedOver(offer) || offer.workers < cheapest.workers) return false;
    if (lacksHosts(offer) || isLastResort(offer)) return false;
    const saved = loadingSeconds((offer.keptBytes ?? 0) - (cheapest.keptBytes ?? 0));
    return saved > 0 && priceOf(offer) <= priceOf(cheapest) * (1 + Math.min(MAX_PREMIUM, saved / duration));
  });
  return warm === undefined ? sorted : [warm, ...sorted.filter((offer) => offer !== warm)];
}
