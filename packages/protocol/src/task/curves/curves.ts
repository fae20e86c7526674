/** A metric's value at one training step. It can be NaN or infinite if the training has diverged. */
export interface MetricPoint {
  readonly step: number;
  readonly value: number;
}

/** Training curves, keyed by metric name. */
export type Curves = ReadonlyMap<string, readonly MetricPoint[]>;

export type MetricSample = readonly [name: string, step: unknown, value: unknown];

/**
 * Groups samples into curves, in order of first appearance. If a step repeats, the later value wins. Non-numeric samples
 * are dropped.
 */
export function groupIntoCurves(figures: Iterable<MetricSample>): Curves {
  const curves = new Map<string, Map<number, number>>();
  for (const [name, step, given] of figures) {
    const value = typeof given === "string" ? parseNonFinite(given) : given;
    // Reject control characters, because metric names are printed to terminals.
    if (!Number.isFinite(step) || typeof value !== "number" || !/^\P{C}*$/u.test(name)) continue;
    curves.set(name, (curves.get(name) ?? new Map()).set(step, value));
  }
  return new Map(
    [...curves].map(([name, curve]) => [
      name,
      [...curve].map(([step, value]) => ({ step, value })).sort((one, other) => one.step - other.step),
    ]),
  );
}

/** Downsamples a curve to about `most` points. It keeps both ends, and the minimum and maximum of each equal range of steps. */
export function thinned<Point extends MetricPoint>(points: readonly Point[], most: number): readonly Point[] {
  const [first, last] = [points[0], points.at(-1)];
  if (points.length <= most || first === undefined || last === undefined) return points;
  const width = (2 * (last.step - first.step) * (1 + 1 / points.length)) / most;
  const stretches = new Map<number, [lowest: Point, highest: Point]>();
  for (const point of points) {
    if (!Number.isFinite(point.value)) continue;
    const at = Math.floor((point.step - first.step) / width);
    const [lowest, highest] = stretches.get(at) ?? [point, point];
    stretches.set(at, [
      point.value < lowest.value ? point : lowest,
      point.value > highest.value ? point : highest,
    ]);
  }
  const kept = new Set([first, last, ...[...stretches.values()].flat()]);
  return points.filter((point) => kept.has(point));
}

/** Turns a row such as `{ step: 10, loss: 1.25 }` into one sample per metric. */
export function samplesFromRow(row: unknown): MetricSample[] {
  const { step, ...values } = Object(row) as Record<string, unknown>;
  return Object.entries(values).map(([name, value]) => [name, step, value]);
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
