import { MASKED_VALUE, maskTrialValues, type TrialValues } from "../../task/trials.ts";
import type { TrialRun } from "./group.ts";

/** The names are in lower case, because a swept `lr` sets `LR` if the task has that variable. */
const keyOf = (values: TrialValues, skipped: readonly string[]): string =>
  JSON.stringify(
    Object.entries(values)
      .map(([name, value]) => [name.toLowerCase(), skipped.includes(name.toLowerCase()) ? "" : value])
      .sort(),
  );

const maskedNamesOf = ({ record }: TrialRun): string[] =>
  Object.entries(record.trial.values).flatMap(([name, value]) =>
    value === MASKED_VALUE ? name.toLowerCase() : [],
  );

/** Returns a function that finds, in constant time, the earlier trials with these values. It cannot tell secret values apart. */
export function indexByValues(history: readonly TrialRun[]): (values: TrialValues) => TrialRun[] {
  const indexes = [...Map.groupBy(history, (run) => maskedNamesOf(run).join()).values()].map((runs) => {
    const masked = maskedNamesOf(runs[0] as TrialRun);
    return { masked, runs: Map.groupBy(runs, ({ record }) => keyOf(record.trial.values, masked)) };
  });
  return (values) =>
    indexes.flatMap(
      ({ masked, runs }) =>
        runs.get(keyOf(values, masked)) ?? runs.get(keyOf(maskTrialValues(values), masked)) ?? [],
    );
}
