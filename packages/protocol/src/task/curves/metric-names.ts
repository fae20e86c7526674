/** What a metric's name says about it. */

type Direction = "min" | "max" | undefined;

/** Builds a pattern that matches any of these words in a metric name, including forms like `valloss`, `rouge2` and `mAP50`. */
const metricNamePattern = (words: string): RegExp =>
  new RegExp(`(^| )(train|val|eval|test|macro|micro|mean)?(${words.trim().split(/\s+/).join("|")})\\d*( |$)`);

/** The first match wins, so `reward_loss` is minimized and `reward_std` has no direction. */
const DIRECTIONS: readonly (readonly [RegExp, Direction])[] = [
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

/** Trainer logs the speed of its evaluations beside their results. */
const SPEED_PATTERN = /(^| )(per ?(s|sec|second)|runtime|time|seconds|latency|throughput|fps)( |$)/;

/** Returns a name as lower-case words, with and without a break before each capital. */
export const spellingsOf = (name: string): string[] =>
  [name, name.replace(/([a-z])([A-Z])/g, "$1 $2")].map((one) => one.toLowerCase().replace(/[^a-z\d]+/g, " "));

/** Infers the direction from a metric's name. In a name like `losses/explained_variance`, the last segment takes priority. */
export function directionOf(metric: string): Direction {
  for (const part of metric.split("/").reverse()) {
    const found = DIRECTIONS.find(([pattern]) => spellingsOf(part).some((words) => pattern.test(words)));
    if (found !== undefined) return found[1];
  }
  return undefined;
}

export const isSpeedName = (name: string): boolean =>
  spellingsOf(name).some((words) => SPEED_PATTERN.test(words));

export const isTrainingLoss = (name: string): boolean => /^(train\W?_?)?loss$/i.test(name);

const LOSS_SETTING_PATTERN = metricNamePattern(
  "scaler scaling weights lambda alpha beta gamma factor ratio threshold count",
);
const OTHER_LOSS_PATTERN =
  /(^| )(val|valid|validation|validating|eval|evaluation|evaluating|test|testing|dev|best|min|max|lowest|prev|previous)(loss|\d+)?( |$)/;
const TOTAL_LOSS_PATTERN =
  /^((train|training|total|overall|step|batch|lm) ?)*loss( (train|training|total|all|step))*$/;

/**
 * Tells what a loss says about a training. The `total` is what it minimizes, a `term` is a part of that or the loss of one
 * of several networks, and `other` losses are measured on held-out data or recalled from earlier. Undefined for a metric
 * that is no loss, such as `loss_scale`.
 */
export function lossRoleOf(name: string): "total" | "term" | "other" | undefined {
  const spellings = spellingsOf(name).map((words) => words.trim());
  const has = (pattern: RegExp): boolean => spellings.some((words) => pattern.test(words));
  const isLoss = has(/loss(es|[dg]|\d+)?( |$)/) && !has(LOSS_SETTING_PATTERN) && !isSpeedName(name);
  if (!isLoss || (directionOf(name) !== "min" && !has(/loss[dg]$/))) return undefined;
  return has(OTHER_LOSS_PATTERN) ? "other" : has(TOTAL_LOSS_PATTERN) ? "total" : "term";
}

/** Tells whether a name is that of a loss or a score, and not of a timing or a setting such as `top_p`. */
export const isResultName = (name: string): boolean =>
  directionOf(name) !== undefined && !isSpeedName(name) && !/top.?[kp]$|thresh|smooth|decay/i.test(name);

/**
 * Finds the curve that a user means: by exact name, then ignoring case, then by a unique suffix, so that `acc` finds
 * `val/acc`.
 */
export function curveNamed(names: Iterable<string>, wanted: string): string | undefined {
  const all = [...names];
  if (all.includes(wanted)) return wanted;
  const plain = (name: string): string => name.toLowerCase().replaceAll("/", "_");
  const longer = all.filter((name) => plain(name).endsWith(`_${plain(wanted)}`));
  return all.find((name) => plain(name) === plain(wanted)) ?? (longer.length === 1 ? longer[0] : undefined);
}
