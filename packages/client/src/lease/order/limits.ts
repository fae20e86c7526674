import { costOf, formatAmount, leaseSeconds } from "@dekuper/protocol";
import type { TokenInfo } from "../../chain/account.ts";
import type { DeclineReason } from "../../model/offer.ts";
import type { PreparedTask } from "../../task/task.ts";

/** A task's `rate` and `budget`. Both apply to the total across its providers. */
export type PriceLimits = Pick<PreparedTask, "spec" | "rateCap" | "budget">;
type HasHourlyRate = { readonly ratePerHour: bigint };

/** Returns the hourly price of several providers together, in token base units. */
export const totalRateOf = (offers: readonly HasHourlyRate[]): bigint =>
  offers.reduce((sum, { ratePerHour }) => sum + ratePerHour, 0n);

/** Describes the limit that an hourly price exceeds, if any. The price is in token base units. */
export function describeExceededLimit(
  { spec, rateCap, budget }: PriceLimits,
  rate: bigint,
  token: TokenInfo,
): string | undefined {
  const money = (amount: bigint) => formatAmount(amount, token);
  if (rateCap !== undefined && rate > rateCap)
    return `costs ${money(rate)} an hour, the task allows ${money(rateCap)}`;
  const most = costOf(rate, leaseSeconds(spec));
  if (budget !== undefined && most > budget)
    return `may cost ${money(most)} in total, the budget is ${money(budget)}`;
  return undefined;
}

/**
 * Returns the longest time limit, in seconds, that a budget covers at this hourly price. It is negative if the budget does
 * not even cover the time reserved for saving the result.
 */
export const affordableSeconds = (spec: PriceLimits["spec"], budget: bigint, rate: bigint): number =>
  Number((budget * 3600n) / rate) - leaseSeconds({ ...spec, duration: 0 });

/** Returns the reason to decline an offer whose hourly price exceeds a limit. `before` is a prefix for the message. */
export function priceRefusal(
  task: PriceLimits,
  rate: bigint,
  token: TokenInfo,
  before = "",
): DeclineReason | undefined {
  const words = describeExceededLimit(task, rate, token);
  const limit = rate > (task.rateCap ?? rate) ? "rate" : "budget";
  return words === undefined
    ? undefined
    : { words: before + words, isForNow: false, exceedsLimit: true, limit };
}

/** Returns as many of the first offers as the task can pay for together. */
export function affordableOffers<Offer extends HasHourlyRate>(
  task: PriceLimits,
  offers: readonly Offer[],
  token: TokenInfo,
): Offer[] {
  return offers.filter(
    (_, at) => describeExceededLimit(task, totalRateOf(offers.slice(0, at + 1)), token) === undefined,
  );
}
