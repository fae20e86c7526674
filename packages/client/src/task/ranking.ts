import { curveNamed, DekuperError, type MetricPoint } from "@dekuper/protocol";
import type { TrialValues } from "./trials.ts";

/** A metric, and whether to minimize or maximize it. */
export interface MetricGoal {
  readonly metric: string;
  /** Undefined if the user gave no direction and none can be inferred from the metric's name. */
  readonly direction: "min" | "max" | undefined;
}

/** Builds a pattern that matches any of these words in a metric name, including forms like `valloss`, `rouge2` and `mAP50`. */
const metricNamePattern = (words: string): RegExp =>
  new RegExp(`(^| )(train|val|eval|test|macro|micro|mean)?(${words.trim().split(/\s+/).join("|")})\\d*( |$)`);

/** The first match wins, so `reward_loss` is minimized and `reward_std` has no direction. */
const DIRECTIONS: readonly (readonly [RegExp, MetricGoal["direction"]])[] = [
  [/(^| )(per ?(s|sec|second)|explained variance|exact ?match|win ?rate|pass( at)? \d+)( |$)/, "max"],
  [metricNamePattern("std stddev var variance scale weight coef len length"), undefined],
  [
    metricNamePattern(`\\w*loss losses errors? err perplexity ppl nll bpb bpc bpd ce bce xent mse rmse rmsle mae mape smape wer cer
      ter eer fid kid fvd lpips ece brier regret latency time seconds`),
    "min",
  ],
  [
    metricNamePattern(`acc accuracy auc auroc auprc f1 fbeta \\w*score rewards? returns? precision recall sensitivity specificity
      (sacre)?bleu rouge(l|lsum)? meteor chrf cider map ap m?iou jaccard dice psnr ssim sdr pesq top r2 em mrr ndcg mcc
      kappa pearsonr? spearmanr? correlation success throughput fps mfu`),
    "max",
  ],
];

/** Infers the direction from a metric's name. In a name like `losses/explained_variance`, the last segment takes priority. */
function directionOf(metric: string): MetricGoal["direction"] {
  for (const part of metric.split("/").reverse()) {
    const spellings = [part, part.replace(/([a-z])([A-Z])/g, "$1 $2")].map((name) =>
      name.toLowerCase().replace(/[^a-z\d]+/g, " "),
    );
    const found = DIRECTIONS.find(([pattern]) => spellings.some((words) => pattern.test(words)));
    if (found !== undefined) return found[1];
  }
  return undefined;
}

function readGoal(text: string): MetricGoal {
  const [, metric = "", given] = /^(.*?)(?::(min|max))?$/is.exec(text) ?? [];
  return { metric, direction: (given?.toLowerCase() as MetricGoal["direction"]) ?? directionOf(metric) };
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

type Curves = ReadonlyMap<string, readonly MetricPoint[]>;

interface TrialMetrics {
  readonly values: TrialValues;
  readonly figures: Curves;
  /** How the trial ended. Undefined while it is running. */
  readonly endKind?: string | undefined;
}

/** A trial with its last value of the metric, which may be NaN or infinite. */
export type RankedTrial<Trial> = Trial & {
  readonly value: number | undefined;
  readonly isDiverged: boolean;
  readonly isFailed: boolean;
};

/** Early endings that the user chose, and that do not mean the trial's parameters were bad. */
const EARLY_STOP_KINDS = ["time-limit", "stopped"];

/**
 * Ranks trials by the last value of a metric, best first. Trials that were stopped early come after those that finished.
 * Failed and diverged trials come last and are never `best`, and none is if the others all have the same value. `wanted`
 * uses the syntax of `goalOf`, and defaults to the first metric with a known direction.
 */
export function rankTrials<Trial extends TrialMetrics>(
  trials: readonly Trial[],
  wanted?: string,
): MetricGoal & {
  readonly isHigherBetter: boolean;
  /** The names of all metrics that the trials reported. */
  readonly metrics: readonly string[];
  readonly ranked: RankedTrial<Trial>[];
  readonly best: RankedTrial<Trial> | undefined;
  /** True if several trials have a value, and it is the same for all. */
  readonly isTied: boolean;
} {
  const metrics = [...new Set(trials.flatMap(({ figures }) => [...figures.keys()]))];
  const swept = new Set(
    trials.flatMap(({ values }) => Object.keys(values).map((name) => name.toLowerCase())),
  );
  const results = metrics.filter((name) => !swept.has(name.toLowerCase()));
  const goal = readGoal(wanted ?? results.find(directionOf) ?? results[0] ?? "");
  const metric = curveNamed(metrics, goal.metric) ?? goal.metric;
  const isHigherBetter = goal.direction === "max";
  const tierOf = ({ value, isDiverged, isFailed, endKind = "" }: RankedTrial<Trial>): number =>
    isDiverged ? 4 : isFailed ? 3 : value === undefined ? 2 : EARLY_STOP_KINDS.includes(endKind) ? 1 : 0;
  const costOf = ({ value = Number.NaN }: RankedTrial<Trial>): number =>
    Number.isFinite(value) ? (isHigherBetter ? -value : value) : Number.MAX_VALUE;
  const ranked = trials
    .map((trial) => ({
      ...trial,
      value: trial.figures.get(metric)?.at(-1)?.value,
      isDiverged: hasDiverged(trial.figures, metric),
      isFailed: !["succeeded", ...EARLY_STOP_KINDS].includes(trial.endKind ?? "succeeded"),
    }))
    .sort((one, other) => tierOf(one) - tierOf(other) || costOf(one) - costOf(other));
  const sound = ranked.filter((trial) => tierOf(trial) <= 1);
  const isTied = sound.length > 1 && sound.every(({ value }) => value === sound[0]?.value);
  const best = goal.direction === undefined || isTied ? undefined : sound[0];
  return { metric, direction: goal.direction, isHigherBetter, metrics, ranked, best, isTied };
}

/** Returns true if the metric or a loss ends in NaN or infinity. A secondary loss that was never finite is ignored as unused. */
function hasDiverged(figures: Curves, metric: string): boolean {
  const hasValue = ({ value }: MetricPoint): boolean => Number.isFinite(value);
  return [...figures].some(
    ([name, points]) =>
      !points.slice(-1).every(hasValue) &&
      (name === metric || /^(train\W?_?)?loss$/i.test(name) || (/loss/i.test(name) && points.some(hasValue))),
  );
}
