import { costOf, formatAmount, leaseSeconds, type Order } from "@dekuper/protocol";
import type { TokenInfo } from "../../chain/account.ts";
import { budgetAfter } from "../../model/budget.ts";
import type { DeclineReason } from "../../model/offer.ts";
import type { PreparedTask } from "../../task/task.ts";

/** A task's `rate` and `budget`. Both apply to the total across its providers. */
export type PriceLimits = Pick<PreparedTask, "spec" | "rateCap" | "budget">;
type HasHourlyRate = { readonly ratePerHour: bigint };

/** Returns the hourly price of several providers together, in token base units. */
export const totalRateOf = (offers: readonly HasHourlyRate[]): bigint =>
  offers.reduce((sum, { ratePerHour }) => sum + ratePerHour, 0n);

/** What a run costs, in token base units. */
export interface RunPrice {
  readonly ratePerHour: bigint;
  /** The run's budget, which nothing but an extension raises. */
  readonly atMost: bigint;
  /** The part of `atMost` that is spent only if the run has to change providers. */
  readonly margin: bigint;
}

/**
 * Returns the margin that a run without a `budget` gets on top of some planned cost. It is as much again, so that a provider
 * that is lost with all the work can be replaced at the same price, and one that has saved the work at a higher price.
 */
export const defaultMarginOf = (planned: bigint): bigint => planned;

/** A move pays two providers for five minutes, however short the run is. That would use up the margin of a shorter order. */
const MIN_MARGIN_SECONDS = 1_800;

/** Prices a task at an hourly rate. On a kept machine, `planned` is the cost of the machine with all of its runs. */
export function priceAt(
  { order, budget }: Pick<PreparedTask, "budget"> & { readonly order: Pick<Order, "duration"> },
  ratePerHour: bigint,
  planned = costOf(ratePerHour, order.duration),
): RunPrice {
  const price = { ratePerHour, atMost: planned, margin: 0n };
  const margin = defaultMarginOf(costOf(ratePerHour, Math.max(order.duration, MIN_MARGIN_SECONDS)));
  return priceWithin(budget ?? planned + margin, price);
}

/** Returns the same price under another budget. */
export function priceWithin(budget: bigint, { ratePerHour, atMost, margin }: RunPrice): RunPrice {
  const planned = atMost - margin;
  return { ratePerHour, atMost: budget, margin: budgetAfter(budget, planned).remaining };
}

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
  if (budget !== undefined && !budgetAfter(budget).allows(most))
    return `may cost ${money(most)} in total, the budget has ${money(budget)} left for it`;
  return undefined;
}

/**
 * Returns the longest time limit, in seconds, that a budget covers at this hourly price. It is negative if the budget does
 * not even cover the time reserved for saving the result.
 */
export const affordableSeconds = (spec: PriceLimits["spec"], budget: bigint, rate: bigint): number =>
  budgetAfter(budget).secondsAt(rate) - leaseSeconds({ ...spec, duration: 0 });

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
