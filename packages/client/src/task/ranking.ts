/**
 * Ranks a sweep's trials, for the command and the app.
 *
 * A validation metric counts with its best value, because scripts keep the weights of their best epoch. Trials that differ
 * only in a seed or a fold count with their mean, so that luck does not win. The jobs of a list are not ranked.
 */

import { ARRAY_INDEX_VARIABLE } from "@dekuper/project/slurm";
import { curveNamed, haveCurvesDiverged, type MetricPoint, spellingsOf, thinned } from "@dekuper/protocol";
import { defaultMetricOf, type MetricGoal, readGoal } from "./metric-goal.ts";
import { COMMAND_KEY, type TrialValues } from "./trials.ts";

type Curves = ReadonlyMap<string, readonly MetricPoint[]>;

export interface TrialMetrics {
  readonly values: TrialValues;
  readonly figures: Curves;
  /** How the trial ended. Undefined while it is running. */
  readonly endKind?: string | undefined;
}

export type RankedTrial<Trial> = Trial & {
  /** The metric's last value, which may be NaN or infinite. */
  readonly value: number | undefined;
  /** Where the metric first had its best finite value. */
  readonly peak: MetricPoint | undefined;
  /** The one of these two that ranks the trial. */
  readonly score: number | undefined;
  readonly isDiverged: boolean;
  readonly isFailed: boolean;
};

/** Trials that differ only in their seeds or folds. */
export interface TrialMean<Trial> {
  /** The values that they share. */
  readonly values: TrialValues;
  readonly trials: readonly RankedTrial<Trial>[];
  /** How many of them have a score, and have neither failed nor diverged. Only those are averaged. */
  readonly count: number;
  readonly mean: number | undefined;
  /** The sample standard deviation, which needs two scores. */
  readonly deviation: number | undefined;
}

export interface Ranking<Trial> extends MetricGoal {
  /** False for the jobs of a list or an array, unless a metric is asked for. They stay in their order. */
  readonly isRanked: boolean;
  /** The names of all metrics that the trials reported. */
  readonly metrics: readonly string[];
  readonly ranked: readonly RankedTrial<Trial>[];
  /** The swept names that are seeds or folds. */
  readonly averagedOver: readonly string[];
  /** Best first. Empty unless `averagedOver` has a name. */
  readonly means: readonly TrialMean<Trial>[];
  /** With `means`, the best trial of the first. */
  readonly best: RankedTrial<Trial> | undefined;
  /** True if several trials, or several means, have a score, and it is the same for all. */
  readonly isTied: boolean;
}

/** Early endings that the user chose, and that do not mean the trial's parameters were bad. */
const EARLY_STOP_KINDS = ["time-limit", "stopped"];
/** Matches `SEED`, `data.fold_idx` and `random_state`, but no count of them, such as `n_folds` or `num_seed`. */
const REPETITION_PATTERN =
  /(?<!\b(n|num|number of) )\b([a-z]*seed|fold|random state|rep|repetition|replicate)( (id|idx|index|no|num|number|value|everything))? ?\d*$/;

/** Tells whether trials are the unrelated jobs of a list or a Slurm array. */
export const isJobList = (trials: readonly Pick<TrialMetrics, "values">[]): boolean =>
  trials.length > 0 &&
  trials.every(({ values }) => [COMMAND_KEY, ARRAY_INDEX_VARIABLE].includes(Object.keys(values).join()));

/** Reduces each curve to what a ranking reads: its ends and its extremes. */
export const outlinesOf = (figures: Curves): Curves =>
  new Map([...figures].map(([name, points]) => [name, thinned(points, 2)]));

/** Finished trials come first, then those that were stopped early, those without a score, failed and diverged ones. */
const tierOf = ({ score, isDiverged, isFailed, endKind = "" }: RankedTrial<TrialMetrics>): number =>
  isDiverged ? 4 : isFailed ? 3 : score === undefined ? 2 : EARLY_STOP_KINDS.includes(endKind) ? 1 : 0;

const isSound = (trial: RankedTrial<TrialMetrics>): boolean => tierOf(trial) <= 1;

/** Ranks trials, best first. `wanted` has the syntax of `goalOf`. */
export function rankTrials<Trial extends TrialMetrics>(
  trials: readonly Trial[],
  wanted?: string,
): Ranking<Trial> {
  const metrics = [...new Set(trials.flatMap(({ figures }) => [...figures.keys()]))];
  const names = [...new Set(trials.flatMap(({ values }) => Object.keys(values)))];
  const swept = new Set(names.map((name) => name.toLowerCase()));
  const isRanked = wanted !== undefined || !isJobList(trials);
  const usual = isRanked ? defaultMetricOf(metrics.filter((name) => !swept.has(name.toLowerCase()))) : "";
  const goal = readGoal(wanted ?? usual, (name) => curveNamed(metrics, name) ?? name);
  const costOf = (score = Number.NaN): number =>
    Number.isFinite(score) ? (goal.direction === "max" ? -score : score) : Number.MAX_VALUE;
  const scored = trials.map((trial): RankedTrial<Trial> => {
    const points = trial.figures.get(goal.metric) ?? [];
    const value = points.at(-1)?.value;
    const peak = points.reduce<MetricPoint | undefined>(
      (best, point) => (goal.direction && costOf(point.value) < costOf(best?.value) ? point : best),
      undefined,
    );
    const hasNoValue = value !== undefined && !Number.isFinite(value);
    return {
      ...trial,
      ...{ value, peak, score: goal.rankedBy === "best" ? (peak?.value ?? value) : value },
      isDiverged:
        trial.endKind === "diverged" || (isRanked && (hasNoValue || haveCurvesDiverged(trial.figures))),
      isFailed: !["succeeded", ...EARLY_STOP_KINDS].includes(trial.endKind ?? "succeeded"),
    };
  });
  const unranked = {
    ...goal,
    isRanked,
    metrics,
    averagedOver: [],
    means: [],
    best: undefined,
    isTied: false,
  };
  if (!isRanked) return { ...unranked, ranked: scored };

  scored.sort((one, other) => tierOf(one) - tierOf(other) || costOf(one.score) - costOf(other.score));
  const averagedOver = names.filter(
    (name) =>
      spellingsOf(name).some((words) => REPETITION_PATTERN.test(words)) &&
      new Set(trials.map(({ values }) => values[name])).size > 1,
  );
  // The mean of the seeds that survived would flatter an unstable setting, so its worst trial decides its tier.
  const worstTierOf = ({ trials: own }: TrialMean<Trial>): number => tierOf(own.at(-1) as RankedTrial<Trial>);
  const means = meansOf(averagedOver.length > 0 ? scored : [], averagedOver).sort(
    (one, other) =>
      Number(one.count === 0) - Number(other.count === 0) ||
      worstTierOf(one) - worstTierOf(other) ||
      costOf(one.mean) - costOf(other.mean),
  );
  const ranked = means.length > 0 ? means.flatMap((one) => one.trials) : scored;
  const scores =
    means.length > 1
      ? means.flatMap(({ mean }) => mean ?? [])
      : ranked.filter(isSound).map((one) => one.score);
  const isTied = scores.length > 1 && scores.every((score) => score === scores[0]);
  const best = goal.direction === undefined || isTied ? undefined : ranked.find(isSound);
  return { ...unranked, ranked, averagedOver, means, best, isTied };
}

function meansOf<Trial extends TrialMetrics>(
  trials: readonly RankedTrial<Trial>[],
  averagedOver: readonly string[],
): TrialMean<Trial>[] {
  const sharedOf = ({ values }: Trial) =>
    Object.entries(values).filter(([name]) => !averagedOver.includes(name));
  return [...Map.groupBy(trials, (trial) => JSON.stringify(sharedOf(trial).sort())).values()].map((own) => {
    const scores = own.filter(isSound).map(({ score }) => score as number);
    const count = scores.length;
    const mean = scores.reduce((sum, score) => sum + score, 0) / count;
    const squares = scores.reduce((sum, score) => sum + (score - mean) ** 2, 0);
    return {
      values: Object.fromEntries(sharedOf(own[0] as Trial)),
      trials: own,
      count,
      mean: count > 0 ? mean : undefined,
      deviation: count > 1 ? Math.sqrt(squares / (count - 1)) : undefined,
    };
  });
}
