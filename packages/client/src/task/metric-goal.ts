/** Which metric ranks a sweep, whether it should rise or fall, and whether its best or its last value counts. */

import { DekuperError, directionOf, isSpeedName, spellingsOf } from "@dekuper/protocol";

export interface MetricGoal {
  readonly metric: string;
  /** Undefined if the user gave no direction and none can be inferred from the metric's name. */
  readonly direction: "min" | "max" | undefined;
  /** Which value of a trial's curve ranks it. */
  readonly rankedBy: "best" | "last";
}

/** Test sets are left out: choosing a step by them would flatter the result. */
const VALIDATION_PATTERN = /(^| )(val|valid|validation|eval|evaluation|dev)(loss|acc|\d+)?( |$)/;

const isValidation = (metric: string): boolean =>
  spellingsOf(metric).some((words) => VALIDATION_PATTERN.test(words)) && !isSpeedName(metric);

/** Chooses the metric that ranks a sweep: a validation loss, another validation metric, or the first with a direction. */
export function defaultMetricOf(metrics: readonly string[]): string {
  const known = metrics.filter(directionOf);
  const validation = known.filter(isValidation);
  return validation.find((name) => /loss/i.test(name)) ?? validation[0] ?? known[0] ?? metrics[0] ?? "";
}

/** Reads a goal such as `val_acc:max:last`. `resolve` returns the full name of the metric that the user means. */
export function readGoal(text: string, resolve = (name: string): string => name): MetricGoal {
  const [, name = "", suffixes = ""] = /^(.*?)((?::(?:min|max|best|last)){0,2})$/is.exec(text) ?? [];
  const given = suffixes.toLowerCase().split(":");
  const metric = resolve(name);
  return {
    metric,
    direction: given.find((word) => word === "min" || word === "max") ?? directionOf(name),
    rankedBy:
      given.find((word) => word === "best" || word === "last") ?? (isValidation(metric) ? "best" : "last"),
  };
}

/** Parses a goal such as `loss` or `NAME:max`. Throws `USAGE` if the direction is neither given nor clear from the name. */
export function goalOf(text: string): MetricGoal {
  const goal = readGoal(text);
  const { metric, direction } = goal;
  if (metric === "" || /:(m[ai]\w*|asc|desc|high\w*|low\w*)?$/i.test(metric))
    throw new DekuperError(
      "USAGE",
      `--metric: got ${JSON.stringify(text)}, expected NAME, NAME:max or NAME:min.`,
    );
  if (direction !== undefined) return goal;
  throw new DekuperError("USAGE", `--metric: Dekuper does not know whether a higher ${metric} is better.`, {
    details: { metric },
    hint: `Write --metric ${metric}:max or --metric ${metric}:min.`,
  });
}
