import { DekuperError, type MetricPoint, type TaskFile } from "@dekuper/protocol";

/** Variables of one trial, from the command line. */
export type TrialValues = Readonly<Record<string, string>>;

/** Maximum number of trials in a sweep. */
const MAX_TRIALS = 256;
/** Metrics for which higher values are better. */
const HIGHER = /acc|auc|f1|score|reward|precision|recall|bleu|rouge|per_?sec|throughput/i;

/** Returns every combination of values such as `lr=1e-3,1e-4`, in order. Throws `USAGE`. */
export function trialsOf(sweeps: readonly string[]): readonly TrialValues[] {
  let trials: readonly TrialValues[] = [{}];
  for (const sweep of sweeps) {
    const [, name = "", list = ""] = /^([A-Za-z_]\w*)=(.+)$/s.exec(sweep) ?? [];
    const values = list.split(",").filter((value) => value !== "");
    if (values.length === 0)
      throw new DekuperError("USAGE", `--sweep: got ${JSON.stringify(sweep)}, expected lr=1e-3,1e-4.`);
    trials = trials.flatMap((trial) => values.map((value) => ({ ...trial, [name]: value })));
  }
  if (trials.length <= MAX_TRIALS) return trials;
  throw new DekuperError("USAGE", `--sweep: got ${trials.length} trials, expected at most ${MAX_TRIALS}.`);
}

/** The task of one trial, from 1. `lr` sets the variable LR if the file has one of that name. */
export function taskOfTrial(file: TaskFile, number: number, values: TrialValues): TaskFile {
  const nameIn = (item: string) => item.split("=")[0] ?? "";
  const own = Array.isArray(file.env) ? file.env.map(nameIn) : Object.keys(file.env ?? {});
  const variables = Object.entries(values).map(([name, value]) => {
    return [own.find((other) => other.toLowerCase() === name.toLowerCase()) ?? name, value] as const;
  });
  const swept = new Set(variables.map(([name]) => name));
  const env = Array.isArray(file.env)
    ? [
        ...file.env.filter((item) => !swept.has(nameIn(item))),
        ...variables.map(([name, value]) => `${name}=${value}`),
      ]
    : { ...file.env, ...Object.fromEntries(variables) };
  return { ...file, env, name: `${file.name.slice(0, 58)}-${number}` };
}

/** `lr=1e-3 epochs=4` */
export const trialWords = (values: TrialValues) =>
  Object.entries(values)
    .map(([name, value]) => `${name}=${value}`)
    .join(" ");

interface Measured {
  readonly values: TrialValues;
  readonly figures: ReadonlyMap<string, readonly MetricPoint[]>;
}

/** Ranks trials by the last value of a metric, the best first. Without `wanted`, it uses the first metric that a trial reported. */
export function rankTrials<Trial extends Measured>(trials: readonly Trial[], wanted?: string) {
  const measured = trials.flatMap(({ figures, values }) => {
    const swept = new Set(Object.keys(values).map((name) => name.toLowerCase()));
    return [...figures.keys()].filter((name) => !swept.has(name.toLowerCase()));
  });
  const metric = wanted ?? measured[0] ?? "";
  const isHigherBetter = HIGHER.test(metric);
  const ranked = trials.map((trial) => ({ ...trial, value: trial.figures.get(metric)?.at(-1)?.value }));
  const rank = ({ value }: { readonly value: number | undefined }) =>
    value === undefined ? Number.MAX_VALUE : isHigherBetter ? -value : value;
  return { metric, isHigherBetter, ranked: ranked.sort((one, other) => rank(one) - rank(other)) };
}
