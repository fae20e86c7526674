/** The one place where costs meet a budget. All amounts are in token base units. */

export interface BudgetLeft<Amount extends bigint | undefined> {
  /** Never negative, and undefined without a budget. */
  readonly remaining: Amount;
  /** The hourly price that `remaining` pays for this many seconds, rounded down. */
  rateFor(seconds: number): Amount;
  /** By how much the committed amount already exceeds the budget, or 0. */
  readonly excess: bigint;
  /** Tells whether a further cost stays within the budget. */
  allows(cost: bigint): boolean;
  /** The whole seconds that `remaining` pays for at an hourly price. Infinite without a budget, or without a price. */
  secondsAt(ratePerHour: bigint): number;
}

/**
 * Says what remains of a budget once `committed` is spent or promised, and what that allows. An undefined budget allows anything.
 *
 * @example
 * const left = budgetAfter(budgetOf(record), spent);
 * if (!left.allows(price)) console.log(`Only ${left.remaining} is left.`);
 */
export function budgetAfter(budget: bigint, committed?: bigint): BudgetLeft<bigint>;
export function budgetAfter(budget: bigint | undefined, committed?: bigint): BudgetLeft<bigint | undefined>;
export function budgetAfter(budget: bigint | undefined, committed = 0n): BudgetLeft<bigint | undefined> {
  const excess = budget !== undefined && committed > budget ? committed - budget : 0n;
  const remaining = budget === undefined ? undefined : budget - committed + excess;
  return {
    remaining,
    excess,
    allows: (cost) => budget === undefined || committed + cost <= budget,
    rateFor: (seconds) => remaining && (remaining * 3_600n) / BigInt(seconds),
    secondsAt: (ratePerHour) =>
      remaining === undefined || ratePerHour === 0n
        ? Number.POSITIVE_INFINITY
        : Number((remaining * 3_600n) / ratePerHour),
  };
}
