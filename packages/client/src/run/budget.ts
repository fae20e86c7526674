/**
 * A run's budget. Its record holds the amount that was agreed at the launch, which never changes, and an extension's request
 * says what it raises that to. Compare costs with it through `budgetAfter`.
 */
import type { ExtendRequest, RunRecord } from "./record.ts";

type WithBudget = Pick<RunRecord, "budget" | "wishes">;

/** Returns what to record for the budget that a user has chosen, or else for the default that the plan has shown. */
export function agreedBudgetOf(chosen: bigint | undefined, shown?: bigint): RunRecord["budget"] {
  if (chosen !== undefined) return { amount: chosen.toString() };
  return shown === undefined ? undefined : { amount: shown.toString(), isDefault: true };
}

/** Returns the extension that raises the budget most. One that is refused raises nothing. */
export function highestRaiseOf({ wishes }: Pick<RunRecord, "wishes">): ExtendRequest | undefined {
  const raises = wishes.flatMap((one) => (one.kind === "extend" && one.budget && !one.refusal ? one : []));
  return raises.sort((one, other) => Number(BigInt(other.budget ?? 0) - BigInt(one.budget ?? 0)))[0];
}

/** Returns the budget as raised by the extensions that the user has agreed to. Undefined if this machine does not know it. */
export function budgetOf(record: WithBudget): bigint | undefined {
  if (record.budget === undefined) return undefined;
  const [agreed, raised] = [BigInt(record.budget.amount), BigInt(highestRaiseOf(record)?.budget ?? 0)];
  return raised > agreed ? raised : agreed;
}

/** Tells whether the run's budget is the maximum that its plan showed, and not a limit that the user chose. */
export const hasDefaultBudget = ({ budget }: Pick<RunRecord, "budget">): boolean =>
  budget?.isDefault === true;

/** Returns the budget that the user submitted, before any extension. Undefined if the run has the default one. */
export const chosenBudgetOf = ({ budget }: Pick<RunRecord, "budget">): bigint | undefined =>
  budget === undefined || budget.isDefault ? undefined : BigInt(budget.amount);
