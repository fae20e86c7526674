/** Judges whether a managed run's budget leaves room for a change of provider. */

import { costOf, formatCost, leaseSeconds, type Token } from "@dekuper/protocol";
import { budgetForMove } from "../../lease/move/funding.ts";
import type { FoundOffers } from "../../lease/order/find.ts";
import { totalRateOf } from "../../lease/order/limits.ts";
import { budgetAfter } from "../../model/budget.ts";
import type { PreparedTask } from "../../task/task.ts";

export interface BudgetMargin {
  /** What one run's budget has left after a move, in token base units. 0 if it does not cover one. */
  readonly spare: bigint;
  readonly warning: string | undefined;
}

/** The move goes to the cheapest other offer. Without one, the run can only come back to its own provider. */
export function budgetMarginOf(
  { spec, budget = 0n }: Pick<PreparedTask, "spec" | "budget">,
  { offers, hires, declined }: Omit<FoundOffers, "ways">,
  token: Token,
): BudgetMargin {
  const cheapestFirst = (some: typeof offers): bigint[] =>
    some.map(({ ratePerHour }) => ratePerHour).sort((one, other) => Number(one - other));
  const hired = offers.slice(0, hires);
  const [[from = 0n], [to]] = [cheapestFirst(hired), cheapestFirst(offers.slice(hires))];
  const needs = costOf(totalRateOf(hired) - from, leaseSeconds(spec)) + budgetForMove(spec, from, to ?? from);
  const { remaining: spare, excess } = budgetAfter(budget, needs);
  const dear = declined.find(({ limit }) => limit === "budget");
  const cause =
    to === undefined
      ? dear && `${dear.provider} ${dear.words}`
      : excess > 0n
        ? `that can take ${formatCost(needs, token)}`
        : undefined;
  return { spare, warning: cause && `The budget may not cover a move to another provider: ${cause}.` };
}
