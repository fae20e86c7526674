/**
 * Turns any number of points into curves in bounded memory.
 *
 * A later point replaces an earlier one of the same metric and step, as after a restart. That may replace the best value, so
 * points are thinned only once they are known to count. Instead of holding them, the functions here read their source again.
 */

import { type Curves, isMetricName, type MetricPoint, type OnPoint, thinned } from "./curves.ts";

/** Reports points in the order in which they were written. It can be called any number of times. */
export type PointSource = (onPoint: OnPoint) => Promise<void>;

/** A curve is thinned beyond this many points, or beyond its share of `MAX_POINTS`. */
const MAX_CURVE_POINTS = 10_000;
const MIN_CURVE_POINTS = 100;
const MAX_POINTS = 500_000;
const MAX_CURVES = 2_000;
/** A point of a page takes 16 bytes. */
const MAX_PAGE_POINTS = 2 ** 21;

/** One metric's points. */
export interface Column {
  steps: number[];
  values: number[];
}

/** Collects the points above a step. When it is full, it drops the highest steps and lowers `until`. */
class Page {
  until = Number.POSITIVE_INFINITY;
  readonly after: number;
  readonly #columns = new Map<string, Column>();
  readonly #most: number;
  #count = 0;

  constructor(after: number, most: number) {
    this.after = after;
    this.#most = most;
  }

  covers(step: number): boolean {
    return step > this.after && step <= this.until;
  }

  readonly add: OnPoint = (name, step, value) => {
    if (!this.covers(step)) return;
    const column = this.#columns.get(name) ?? { steps: [], values: [] };
    if (column.steps.push(step) === 1) this.#columns.set(name, column);
    column.values.push(value);
    if (++this.#count > this.#most) this.#makeRoom();
  };

  /** Returns the columns in the order of their steps, with the later value of a repeated step. */
  sorted(): ReadonlyMap<string, Column> {
    for (const column of this.#columns.values()) {
      const { steps, values } = column;
      const stepAt = (at: number | undefined) => steps[at as number] as number;
      if (steps.every((step, at) => at === 0 || step > stepAt(at - 1))) continue;
      const order = [...steps.keys()]
        .sort((one, other) => stepAt(one) - stepAt(other))
        .filter((at, place, all) => stepAt(at) !== stepAt(all[place + 1]));
      column.steps = order.map(stepAt);
      column.values = order.map((at) => values[at] as number);
    }
    return this.#columns;
  }

  #makeRoom(): void {
    const columns = [...this.sorted().values()];
    const all = new Float64Array(this.#count).fill(this.until);
    let filled = 0;
    for (const { steps } of columns) {
      all.set(steps, filled);
      filled += steps.length;
    }
    this.until = all.sort()[Math.floor(0.75 * this.#most)] as number;
    this.#count = 0;
    for (const { steps, values } of columns) {
      steps.length = values.length = steps.findLastIndex((step) => step <= this.until) + 1;
      this.#count += steps.length;
    }
  }
}

/** Yields every point that counts, in ascending ranges of steps. It reads the source once for each range. */
export async function* pagesOf(
  source: PointSource,
  pagePoints = MAX_PAGE_POINTS,
): AsyncGenerator<ReadonlyMap<string, Column>> {
  for (let after = Number.NEGATIVE_INFINITY; after < Number.POSITIVE_INFINITY;) {
    const page = new Page(after, pagePoints);
    await source(page.add);
    yield page.sorted();
    after = page.until;
  }
}

interface SketchOptions {
  /** The fraction of the limits that this source may use. */
  readonly share?: number;
  /** Admits a metric beyond the limit on their number. */
  readonly isWanted?: (name: string) => boolean;
  readonly pagePoints?: number;
}

/**
 * Returns a source's curves in order of appearance, the long ones `thinned`. A source whose steps never go back is read
 * once. Otherwise the points that went back are collected, and merged into another reading.
 */
export async function sketchCurves(source: PointSource, options: SketchOptions = {}): Promise<Curves> {
  const { share = 1, isWanted, pagePoints = MAX_PAGE_POINTS } = options;
  const curves = new Map<string, MetricPoint[]>();
  const append: OnPoint = (name, step, value) => {
    const points = curves.get(name) ?? [];
    const most = Math.max(MIN_CURVE_POINTS, Math.min(MAX_CURVE_POINTS, (share * MAX_POINTS) / curves.size));
    if (points.at(-1)?.step === step) points.pop();
    else if (points.length >= most) points.splice(0, points.length, ...thinned(points, most / 2));
    points.push({ step, value });
  };
  const admit = (name: string): boolean => {
    if (!isMetricName(name) || (curves.size >= share * MAX_CURVES && !isWanted?.(name))) return false;
    curves.set(name, []);
    return true;
  };
  const read = (onAscending: OnPoint, onLate: OnPoint): Promise<void> => {
    const highest = new Map<string, { step: number }>();
    return source((name, step, value) => {
      if (!highest.has(name) && (curves.has(name) || admit(name))) highest.set(name, { step });
      const mark = highest.get(name);
      if (mark === undefined) return;
      if (step < mark.step) return onLate(name, step, value);
      mark.step = step;
      onAscending(name, step, value);
    });
  };

  let next = new Page(Number.NEGATIVE_INFINITY, pagePoints);
  await read(append, next.add);
  if (next.sorted().size === 0) return curves;
  for (const name of curves.keys()) curves.set(name, []);
  while (next.after < Number.POSITIVE_INFINITY) {
    const page = next;
    const late = new Map([...page.sorted()].map(([name, column]) => [name, { ...column, at: 0 }]));
    /** Appends a metric's late points up to a step. Returns true if one of them has replaced that step. */
    const appendLate = (name: string, step: number): boolean => {
      const column = late.get(name);
      if (column === undefined) return false;
      for (; (column.steps[column.at] as number) <= step; column.at++)
        append(name, column.steps[column.at] as number, column.values[column.at] as number);
      return column.steps[column.at - 1] === step;
    };
    next = new Page(page.until, pagePoints);
    await read((name, step, value) => {
      if (page.covers(step) && !appendLate(name, step)) append(name, step, value);
    }, next.add);
    for (const name of late.keys()) appendLate(name, page.until);
  }
  return curves;
}
