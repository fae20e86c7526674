/** Reads a run's budget from its record. Compare costs with it through `budgetAfter`. */
import { budgetOf as budgetOfOrdered, type RunRecord } from "./record.ts";

export { hasDefaultBudget } from "./record.ts";

/** Returns the budget as raised by the extensions that the user has agreed to. Undefined if this machine does not know it. */
export function budgetOf(record: RunRecord): bigint | undefined {
  const agreed = record.task?.budget ?? record.terms?.budget;
  return budgetOfOrdered(record) ?? (agreed === undefined ? undefined : BigInt(agreed));
}

/** Returns the budget that the user submitted, before any extension. Undefined if the run has the default one. */
export const chosenBudgetOf = ({ task }: RunRecord): bigint | undefined =>
  task?.budget === undefined ? undefined : BigInt(task.budget);
