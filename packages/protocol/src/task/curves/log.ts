import { type Figure, type MetricPoint, numberOf, thinned } from "./curves.ts";

const DECIMAL = String.raw`\d+\.\d+(?:e[-+]?\d+)?|\d+e[-+]?\d+|(?:nan|inf(?:inity)?)\b`;
const DATA_SET = "(train|val|eval|test)[a-z]{0,8}";
/** Its second group is the number of all steps, as in `step 10/5000`. */
const STEP =
  /(?<![a-z])(?:step|iter(?:ation)?)['"]? ?[:=#]? {0,8}(\d+)(?![.\d])(?: ?(?:\/|of) ?(\d+)(?![.,\d]))?/i;
/** Trainer leaves losses that are no number out of its mean, and prints 0. */
const BROKEN_GRADIENT = /grad_norm['"]? ?[:=] ?['"]?(nan|inf)/i;
/** Characters to search in each line. */
const MAX_LINE_LENGTH = 1_000;

/** A line that reports on the training. Other lines, such as those of an installer, have numbers too. */
const REPORT = /loss|epoch|step|iter/i;
/** Any name with a number. A whole number needs `:` or `=` before it. Dates, versions and `3/10` are none. */
const PAIR = new RegExp(
  String.raw`(?<![\w/.@-])(?:${DATA_SET} )?([a-z][\w/@.-]{0,39})['"]?(?: ?[:=] {0,4}['"[]?(?:tensor\()?(-?(?:${DECIMAL}|\d+))| {1,5}(-?(?:${DECIMAL})))(?![\d/-]|[.,:]\d)`,
  "gi",
);
/** Losses have their own pattern, counters are no metrics, and the rest is prose. */
const NO_METRIC = new RegExp(
  `^((${DATA_SET}[_/])?loss|(global_)?(step|iter(ation)?)s?|it|epochs?|batch|rank|worker|in|at|to|of|is|for|from|by|after|with|and|than)$`,
  "i",
);
/** Maximum number of curves that nobody has asked for by name. */
const MAX_FOUND = 64;

/** Matches `acc 0.9`, `'val_acc': 0.9` or `acc=tensor(0.9)`. Its groups are the data set and the value. */
function patternOf(name: string, value: string): RegExp {
  const words = name.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&").replace(/[ _/]/g, "[ _/]");
  return new RegExp(
    String.raw`(?<![a-z_])(?:${DATA_SET}[ _/])?${words}['"]?(?: ?[:=] {0,4}| {1,5}|(?<=loss['"]?))['"[]?(?:tensor\()?(-?(?:${value}))`,
    "gi",
  );
}
const LOSS = patternOf("loss", DECIMAL);

const nameOf = (dataSet: string | undefined, metric: string): string =>
  dataSet === undefined ? metric : `${dataSet.toLowerCase()}_${metric}`;

/** One metric of a log. */
class Curve {
  /** `step` counts the values, and `named` is the last step that their lines have named. */
  #points: (MetricPoint & { readonly named: number })[] = [];
  #withSteps = 0;
  #stride = 1;
  #beginsAgain = false;

  add(value: number, named: number | undefined, most: number): void {
    const { step: count = 0, named: before = 0 } = this.#points.at(-1) ?? {};
    if (named !== undefined && ++this.#withSteps === 2) this.#stride = Math.max(1, named - before);
    // After a restart, steps fall back to a checkpoint. Those of each epoch fall back to the beginning.
    this.#beginsAgain ||= named !== undefined && named < before && named <= this.#stride;
    this.#points.push({ step: count + 1, named: named ?? before, value });
    if (this.#points.length > 2 * most) this.#points = [...thinned(this.#points, most)];
  }

  get isPoint(): boolean {
    return this.#points.length === 1;
  }

  figures(name: string): Figure[] {
    const hasSteps = !this.#beginsAgain && 2 * this.#withSteps > (this.#points.at(-1)?.step ?? 0);
    return this.#points.map(({ step, named, value }) => [name, hasSteps ? named : step, value]);
  }
}

/** Finds metrics in the lines of a log, such as `iter 10: loss 3.25, lr=3e-4`. If the lines name no rising steps, it counts them. */
export class LogCurves {
  /** The newest line with a loss that names its step and the number of all steps. */
  progress: { readonly step: number; readonly total: number } | undefined;
  readonly #patterns: readonly (readonly [metric: string, RegExp])[] | undefined;
  readonly #most: number;
  readonly #losses = new Map<string, Curve>();
  readonly #others = new Map<string, Curve>();

  /** `wanted`: the metrics besides the losses. Default: all. Beyond twice `most` points, a curve is thinned. */
  constructor(wanted?: readonly string[], most = Number.POSITIVE_INFINITY) {
    this.#patterns = wanted?.map((name) => [name, patternOf(name, `${DECIMAL}|\\d+`)]);
    this.#most = most;
  }

  /** Takes the next line, which has no colours. */
  read(whole: string): void {
    const line = whole.slice(0, MAX_LINE_LENGTH);
    if (this.#patterns === undefined && !REPORT.test(line)) return;
    const [, named, total] = STEP.exec(line) ?? [];
    const step = named === undefined ? undefined : Number(named);
    const add = (curves: Map<string, Curve>, name: string, value: number): void => {
      const curve = curves.get(name) ?? new Curve();
      curves.set(name, curve);
      curve.add(value, step, this.#most);
    };
    for (const [, dataSet, text] of line.matchAll(LOSS)) {
      const value = numberOf(text) as number;
      add(
        this.#losses,
        nameOf(dataSet, "loss"),
        value === 0 && BROKEN_GRADIENT.test(line) ? Number.NaN : value,
      );
      if (step !== undefined && total !== undefined) this.progress = { step, total: Number(total) };
    }
    for (const [name, text] of this.#othersIn(line)) add(this.#others, name, numberOf(text) as number);
  }

  /** A name that nobody has asked for needs two values, because a script prints its settings once. */
  figures(): Figure[] {
    const others = [...this.#others]
      .filter(([name]) => !this.#losses.has(name.toLowerCase()))
      .map(([name, curve]) => curve.figures(name))
      .filter(({ length }) => this.#patterns !== undefined || length > 1);
    return [...[...this.#losses].map(([name, curve]) => curve.figures(name)), ...others].flat();
  }

  *#othersIn(line: string): Generator<readonly [name: string, value: string | undefined]> {
    for (const [metric, pattern] of this.#patterns ?? [])
      for (const [, dataSet, text] of line.matchAll(pattern)) yield [nameOf(dataSet, metric), text];
    if (this.#patterns !== undefined) return;
    for (const [, dataSet, metric = "", assigned, spaced] of line.matchAll(PAIR)) {
      const name = nameOf(dataSet, metric);
      if (!NO_METRIC.test(metric) && this.#hasRoomFor(name)) yield [name, assigned ?? spaced];
    }
  }

  /** Names that have come only once make room. */
  #hasRoomFor(name: string): boolean {
    if (this.#others.has(name) || this.#others.size < MAX_FOUND) return true;
    for (const [other, curve] of this.#others) if (curve.isPoint) return this.#others.delete(other);
    return false;
  }
}

/** Finds the losses in a log, and the metrics in `wanted`. Default: all. */
export function logFigures(log: string, wanted?: readonly string[]): Figure[] {
  const curves = new LogCurves(wanted);
  for (const line of log.split(/[\r\n]/)) curves.read(line);
  return curves.figures();
}
