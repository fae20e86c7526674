/** What a metric's name says about it: whether it should rise or fall, and whether its best or its last value counts. */

import { DekuperError } from "@dekuper/protocol";

export interface MetricGoal {
  readonly metric: string;
  /** Undefined if the user gave no direction and none can be inferred from the metric's name. */
  readonly direction: "min" | "max" | undefined;
  /** Which value of a trial's curve ranks it. */
  readonly rankedBy: "best" | "last";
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

/** Test sets are left out: choosing a step by them would flatter the result. */
const VALIDATION_PATTERN = /(^| )(val|valid|validation|eval|evaluation|dev)(loss|acc|\d+)?( |$)/;
/** Trainer logs the speed of its evaluations beside their results. */
const SPEED_PATTERN = /(^| )(per ?(s|sec|second)|runtime|time|seconds|latency|throughput|fps)( |$)/;

/** Returns a name as lower-case words, with and without a break before each capital. */
export const spellingsOf = (name: string): string[] =>
  [name, name.replace(/([a-z])([A-Z])/g, "$1 $2")].map((one) => one.toLowerCase().replace(/[^a-z\d]+/g, " "));

/** Infers the direction from a metric's name. In a name like `losses/explained_variance`, the last segment takes priority. */
function directionOf(metric: string): MetricGoal["direction"] {
  for (const part of metric.split("/").reverse()) {
    const found = DIRECTIONS.find(([pattern]) => spellingsOf(part).some((words) => pattern.test(words)));
    if (found !== undefined) return found[1];
  }
  return undefined;
}

const isValidation = (metric: string): boolean =>
  spellingsOf(metric).some((words) => VALIDATION_PATTERN.test(words)) &&
  !spellingsOf(metric).some((words) => SPEED_PATTERN.test(words));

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
