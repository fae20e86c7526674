import { costOf, formatAmount, leaseSeconds } from "@dekuper/protocol";
import type { TokenInfo } from "../../chain/account.ts";
import type { DeclineReason } from "../../model/offer.ts";
import type { PreparedTask } from "../../task/task.ts";

/** A task's `rate` and `budget`. Both count for all its providers together. */
export type Limits = Pick<PreparedTask, "spec" | "rateCap" | "budget">;
type Priced = { readonly ratePerHour: bigint };

/** Returns the hourly price of several providers together, in token base units. */
export const rateOfAll = (offers: readonly Priced[]): bigint =>
  offers.reduce((sum, { ratePerHour }) => sum + ratePerHour, 0n);

/** Says which limit an hourly price breaks, if any. The price is in token base units. */
export function tooDear(
  { spec, rateCap, budget }: Limits,
  rate: bigint,
  token: TokenInfo,
): string | undefined {
  const money = (amount: bigint) => formatAmount(amount, token);
  if (rateCap !== undefined && rate > rateCap)
    return `costs ${money(rate)} an hour, the task allows ${money(rateCap)}`;
  const most = costOf(rate, leaseSeconds(spec));
  if (budget !== undefined && most > budget)
    return `may cost ${money(most)} in all, the budget is ${money(budget)}`;
  return undefined;
}

/** Returns the longest time limit that a budget pays for at this hourly price, in seconds. It is negative if saving the result may cost more. */
export const affordableSeconds = (spec: Limits["spec"], budget: bigint, rate: bigint): number =>
  Number((budget * 3600n) / rate) - leaseSeconds({ ...spec, duration: 0 });

/** Returns why an offer is declined, if its hourly price breaks a limit. `before` begins the words. */
export function priceRefusal(
  task: Limits,
  rate: bigint,
  token: TokenInfo,
  before = "",
): DeclineReason | undefined {
  const words = tooDear(task, rate, token);
  const limit = rate > (task.rateCap ?? rate) ? "rate" : "budget";
  return words === undefined
    ? undefined
    : { words: before + words, isForNow: false, exceedsLimit: true, limit };
}

/** Returns as many of the first offers as the task can pay for together. */
export function payable<Offer extends Priced>(
  task: Limits,
  offers: readonly Offer[],
  token: TokenInfo,
): Offer[] {
  return offers.filter((_, at) => tooDear(task, rateOfAll(offers.slice(0, at + 1)), token) === undefined);
}
