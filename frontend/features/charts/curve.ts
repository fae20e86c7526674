import type { MetricPoint } from "@dekuper/protocol";

/** Maximum number of points in a chart, so that long trainings draw fast. */
const MOST_POINTS = 600;

/** The values between which a curve lies. */
export interface Range {
  readonly steps: readonly [first: number, last: number];
  readonly values: readonly [lowest: number, highest: number];
}

/** Removes points that would be invisible. Keeps the lowest and the highest of each section, and both ends. */
export function thinned(points: readonly MetricPoint[], most = MOST_POINTS): readonly MetricPoint[] {
  if (points.length <= most) return points;
  const length = Math.ceil((2 * points.length) / most);
  const kept = new Set([points[0], points.at(-1)]);
  for (let at = 0; at < points.length; at += length) {
    const stretch = points.slice(at, at + length);
    kept.add(stretch.reduce((lowest, point) => (point.value < lowest.value ? point : lowest)));
    kept.add(stretch.reduce((highest, point) => (point.value > highest.value ? point : highest)));
  }
  return points.filter((point) => kept.has(point));
}

/** `points`: at least one, by step, and few enough to draw. */
export function rangeOf(points: readonly MetricPoint[]): Range {
  const values = points.map(({ value }) => value);
  const [first, last] = [points[0]?.step ?? 0, points.at(-1)?.step ?? 0];
  return { steps: [first, last], values: [Math.min(...values), Math.max(...values)] };
}

/** Where a point lies in a box of 100 by 100 whose origin is the upper left corner. */
export function placeOf({ step, value }: MetricPoint, { steps, values }: Range): { x: number; y: number } {
  return { x: 100 * share(step, steps), y: 100 - 100 * share(value, values) };
}

/** The index of the point that is nearest to `x`, from 0 to 100. */
export function nearestTo(x: number, points: readonly MetricPoint[], range: Range): number {
  const distances = points.map((point) => Math.abs(placeOf(point, range).x - x));
  return distances.indexOf(Math.min(...distances));
}

/** Formats a number with four significant digits. */
export function formatFigure(value: number): string {
  return value.toLocaleString("en", { maximumSignificantDigits: 4 });
}

function share(value: number, [low, high]: readonly [number, number]): number {
  return high === low ? 0.5 : (value - low) / (high - low);
}
