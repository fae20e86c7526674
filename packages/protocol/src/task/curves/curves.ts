/** A metric's value at one training step. It can be NaN or infinite if the training has diverged. */
export interface MetricPoint {
  readonly step: number;
  readonly value: number;
}

/** Training curves, keyed by metric name. */
export type Curves = ReadonlyMap<string, readonly MetricPoint[]>;

export type OnPoint = (name: string, step: number, value: number) => void;

/** Names are printed to terminals, so they have no control characters. */
export const isMetricName = (name: string): boolean => /^\P{C}{0,256}$/u.test(name);

/** Collects all points that `report` gives into curves, in order of first appearance. If a step repeats, the later value wins. */
export function groupIntoCurves(report: (onPoint: OnPoint) => void): Curves {
  const curves = new Map<string, Map<number, number>>();
  report((name, step, value) => {
    if (isMetricName(name)) curves.set(name, (curves.get(name) ?? new Map()).set(step, value));
  });
  return new Map(
    [...curves].map(([name, curve]) => [
      name,
      [...curve].map(([step, value]) => ({ step, value })).sort((one, other) => one.step - other.step),
    ]),
  );
}

/**
 * Downsamples a curve to about `most` points. It keeps both ends, the minimum and maximum of each equal range of steps, and
 * the step since which the curve has been NaN or infinite.
 */
export function thinned<Point extends MetricPoint>(points: readonly Point[], most: number): readonly Point[] {
  const [first, last] = [points[0], points.at(-1)];
  if (points.length <= most || first === undefined || last === undefined) return points;
  const width = (2 * (last.step - first.step) * (1 + 1 / points.length)) / most;
  const stretches = new Map<number, { lowest: Point; highest: Point }>();
  for (const point of points) {
    if (!Number.isFinite(point.value)) continue;
    const at = Math.floor((point.step - first.step) / width);
    const stretch = stretches.get(at);
    if (stretch === undefined) stretches.set(at, { lowest: point, highest: point });
    else if (point.value < stretch.lowest.value) stretch.lowest = point;
    else if (point.value > stretch.highest.value) stretch.highest = point;
  }
  const lastFinite = points.findLastIndex(({ value }) => Number.isFinite(value));
  const kept = new Set([first, last, points[lastFinite], points[lastFinite + 1]]);
  for (const { lowest, highest } of stretches.values()) kept.add(lowest).add(highest);
  return points.filter((point) => kept.has(point));
}

/** Reports the numbers in a row such as `{ step: 10, loss: 1.25 }`. */
export function reportRow(row: unknown, onPoint: OnPoint): void {
  const values: Record<string, unknown> = Object(row);
  const { step } = values;
  if (typeof step !== "number" || !Number.isFinite(step)) return;
  for (const name of Object.keys(values)) {
    const given = values[name];
    const value = typeof given === "string" ? parseNonFinite(given) : given;
    if (name !== "step" && typeof value === "number") onPoint(name, step, value);
  }
}

/** Reads `nan`, `-inf` or `Infinity`. */
function parseNonFinite(text: string): number | undefined {
  const [, sign, word] = /^([-+]?)(?:(nan)|inf|infinity)$/i.exec(text) ?? [];
  return sign === undefined ? undefined : word ? Number.NaN : Number(`${sign}Infinity`);
}

/** Reads a number as Python prints it. Undefined for any other text. */
export function parsePythonNumber(text = ""): number | undefined {
  const number = Number(text.trim() || Number.NaN);
  return Number.isNaN(number) ? parseNonFinite(text.trim()) : number;
}

/** Parses JSON written by Python, whose unquoted NaN and Infinity become strings. Returns `{}` for invalid JSON. */
export function parsePythonJson(json: string): unknown {
  const quoted = (word: string): string => (word.startsWith('"') ? word : `"${word}"`);
  try {
    const isPlain = !/nan|inf/i.test(json);
    return (
      JSON.parse(isPlain ? json : json.replace(/"(?:[^"\\]|\\.)*"?|-?(?:nan|inf(?:inity)?)/gi, quoted)) ?? {}
    );
  } catch {
    return {};
  }
}
