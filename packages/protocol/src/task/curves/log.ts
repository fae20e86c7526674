import { tokenizeLogLine } from "../log-counters.ts";
import {
  type Curves,
  groupIntoCurves,
  type MetricPoint,
  type OnPoint,
  parsePythonNumber,
  thinned,
} from "./curves.ts";
import { tidyCurves } from "./libraries.ts";
import { FLOAT_PATTERN, LossParser, MAX_LINE_LENGTH } from "./losses.ts";
import { isResultName, lossRoleOf } from "./metric-names.ts";

const DATA_SPLIT_PATTERN = "(train|val|eval|test)[a-z]{0,8}";

/** Matches lines that report training progress, to exclude other lines with numbers, such as an installer's. */
const TRAINING_LINE_PATTERN = /loss|epoch|step|iter/i;
/** Matches a name followed by a number. Integers need a `:` or `=` before them. Dates, versions and `3/10` do not match. */
const NAME_VALUE_PATTERN = new RegExp(
  String.raw`(?<![\w/.@-])(?:${DATA_SPLIT_PATTERN} )?([a-z][\w/@.-]{0,39})['"]?(?: ?[:=] {0,4}['"[]?(?:tensor\()?(-?(?:${FLOAT_PATTERN}|\d+))| {1,5}(-?(?:${FLOAT_PATTERN})))(?![\d/-]|[.,:]\d)`,
  "gi",
);
/** Names to skip when discovering metrics: losses (which have their own pattern), counters and common English words. */
const IGNORED_NAME_PATTERN = new RegExp(
  `^((${DATA_SPLIT_PATTERN}[_/])?loss|((global|train)[_/])?(step|iter(ation)?)s?|it|epochs?|batch|rank|worker|in|at|to|of|is|for|from|by|after|with|and|than)$`,
  "i",
);
/** Matches the names of losses that count even if they are printed only once. */
const PLAIN_LOSS_PATTERN = new RegExp(`^(best_)?(${DATA_SPLIT_PATTERN}_)?loss$`);
/** Maximum number of automatically discovered curves. */
const MAX_DISCOVERED_METRICS = 64;
/** Maximum number of different names to consider as results. */
const MAX_NAMES = 10_000;

/**
 * Builds a pattern for one metric, as in `acc 0.9`, `'val_acc': 0.9` or `acc=tensor(0.9)`. It captures the data split and
 * the value.
 */
function metricPattern(name: string, value: string): RegExp {
  const words = name.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&").replace(/[ _/]/g, "[ _/]");
  return new RegExp(
    String.raw`(?<![a-z_])(?:${DATA_SPLIT_PATTERN}[ _/])?${words}['"]?(?: ?[:=] {0,4}| {1,5}|(?<=loss['"]?))['"[]?(?:tensor\()?(-?(?:${value}))`,
    "gi",
  );
}

const qualifiedMetricName = (dataSet: string | undefined, metric: string): string =>
  dataSet === undefined ? metric : `${dataSet.toLowerCase()}_${metric}`;

/** Accumulates the values of one metric from log lines. */
class CurveBuilder {
  /** In each point, `step` is a running count of the values, and `named` is the latest step number printed with them. */
  #points: (MetricPoint & { readonly named: number })[] = [];
  #withSteps = 0;
  #stride = 1;
  #beginsAgain = false;

  add(value: number, named: number | undefined, most: number): void {
    const { step: count = 0, named: before = 0 } = this.#points.at(-1) ?? {};
    if (named !== undefined && ++this.#withSteps === 2) this.#stride = Math.max(1, named - before);
    // Detect per-epoch counters, which reset to the beginning. A restart only goes back to a checkpoint.
    this.#beginsAgain ||= named !== undefined && named < before && named <= this.#stride;
    this.#points.push({ step: count + 1, named: named ?? before, value });
    if (this.#points.length > 2 * most) this.#points = [...thinned(this.#points, most)];
  }

  get isPoint(): boolean {
    return this.#points.length === 1;
  }

  report(name: string, onPoint: OnPoint): void {
    const hasSteps = !this.#beginsAgain && 2 * this.#withSteps > (this.#points.at(-1)?.step ?? 0);
    for (const { step, named, value } of this.#points) onPoint(name, hasSteps ? named : step, value);
  }
}

/**
 * Extracts metrics from log lines such as `iter 10: loss 3.25, lr=3e-4`. If the lines have no increasing step numbers, it
 * numbers the values itself.
 */
export class LogCurves {
  /** The training progress, from the latest line that has a loss, a step and a step total. */
  progress: { readonly step: number; readonly total: number } | undefined;
  readonly #patterns: readonly (readonly [metric: string, RegExp])[] | undefined;
  readonly #most: number;
  readonly #parser = new LossParser();
  readonly #losses = new Map<string, CurveBuilder>();
  readonly #others = new Map<string, CurveBuilder>();

  /**
   * `wanted` lists the metrics to extract besides losses, by default all. A curve with over twice `most` points is
   * downsampled.
   */
  constructor(wanted?: readonly string[], most = Number.POSITIVE_INFINITY) {
    this.#patterns = wanted?.map((name) => [name, metricPattern(name, `${FLOAT_PATTERN}|\\d+`)]);
    this.#most = most;
  }

  /** Processes the next log line, which must be free of ANSI colour codes. */
  read(whole: string): void {
    const line = whole.slice(0, MAX_LINE_LENGTH);
    const losses = this.#parser.read(line);
    if (this.#patterns === undefined && losses.length === 0 && !TRAINING_LINE_PATTERN.test(line)) return;
    const { counters } = tokenizeLogLine(line);
    // The step of another loop is still the best position for the values beside it.
    const { value: step, total } =
      counters.find(({ kind }) => kind === "step") ?? counters.find(({ kind }) => kind === "otherStep") ?? {};
    const add = (curves: Map<string, CurveBuilder>, name: string, value: number): void => {
      const curve = curves.get(name) ?? new CurveBuilder();
      curves.set(name, curve);
      curve.add(value, step, this.#most);
    };
    for (const { name, value } of losses) {
      if (hasRoomFor(this.#losses, name)) add(this.#losses, name, value);
      if (step !== undefined && total !== undefined) this.progress = { step, total };
    }
    for (const [name, text] of this.#othersIn(line))
      add(this.#others, name, parsePythonNumber(text) as number);
  }

  /** Reports all points. A discovered metric needs at least two values, because a number printed once is probably a setting. */
  report(onPoint: OnPoint): void {
    const losses = new Map(
      [...this.#losses].filter(([name, curve]) => !curve.isPoint || PLAIN_LOSS_PATTERN.test(name)),
    );
    for (const [name, curve] of losses) curve.report(name, onPoint);
    for (const [name, curve] of this.#others)
      if (!losses.has(name.toLowerCase()) && (this.#patterns !== undefined || !curve.isPoint))
        curve.report(name, onPoint);
  }

  /** Returns the curves so far, with the losses first. */
  figures(): Curves {
    return tidyCurves(groupIntoCurves((onPoint) => this.report(onPoint)));
  }

  *#othersIn(line: string): Generator<readonly [name: string, value: string | undefined]> {
    for (const [metric, pattern] of this.#patterns ?? [])
      for (const [, dataSet, text] of line.matchAll(pattern))
        yield [qualifiedMetricName(dataSet, metric), text];
    if (this.#patterns !== undefined) return;
    for (const [, dataSet, metric = "", assigned, spaced] of line.matchAll(NAME_VALUE_PATTERN)) {
      const name = qualifiedMetricName(dataSet, metric);
      const isLoss = /loss/i.test(metric) && /\D/.test(assigned ?? ".") && lossRoleOf(metric) !== undefined;
      if (!isLoss && !IGNORED_NAME_PATTERN.test(metric) && hasRoomFor(this.#others, name))
        yield [name, assigned ?? spaced];
    }
  }
}

/** Tells whether a metric can be tracked. At the limit, it evicts a metric that has appeared only once. */
function hasRoomFor(curves: Map<string, CurveBuilder>, name: string): boolean {
  if (curves.has(name) || curves.size < MAX_DISCOVERED_METRICS) return true;
  for (const [other, curve] of curves) if (curve.isPoint) return curves.delete(other);
  return false;
}

/** Extracts the losses and the `wanted` metrics from a log. Without `wanted`, it extracts all metrics. */
export function parseLogMetrics(log: string, onPoint: OnPoint, wanted?: readonly string[]): void {
  const curves = new LogCurves(wanted);
  for (const [line] of log.matchAll(/[^\r\n]+/g)) curves.read(line);
  curves.report(onPoint);
}

/**
 * Extracts what a job prints as its results, perhaps only once, such as `Test accuracy: 0.5`, and numbers the values. With
 * `takesAnyName`, an unknown name counts too if its line has nothing but names and values.
 */
export function parseLogResults(log: string, onPoint: OnPoint, takesAnyName: boolean): void {
  const metrics = new Map<string, { readonly isResult: boolean; count: number }>();
  for (const [whole] of log.matchAll(/[^\r\n]+/g)) {
    const line = whole.slice(0, MAX_LINE_LENGTH);
    const isBare = takesAnyName && !/\p{L}/u.test(line.replace(NAME_VALUE_PATTERN, ""));
    for (const [, dataSet, word = "", assigned, spaced] of line.matchAll(NAME_VALUE_PATTERN)) {
      const [name, text = ""] = [qualifiedMetricName(dataSet, word), assigned ?? spaced];
      if (IGNORED_NAME_PATTERN.test(word) || (metrics.size >= MAX_NAMES && !metrics.has(name))) continue;
      const metric = metrics.get(name) ?? {
        isResult: isResultName(name) && (takesAnyName || !/loss/i.test(name)),
        count: 0,
      };
      metrics.set(name, metric);
      // A whole number is more often a setting, as in `precision: 16`.
      if (isBare || (metric.isResult && /\D/.test(text)))
        onPoint(name, ++metric.count, parsePythonNumber(text) as number);
    }
  }
}
