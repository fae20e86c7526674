/** A measured value at a step of the training. That of a training which has diverged is NaN or infinite. */
export interface MetricPoint {
  readonly step: number;
  readonly value: number;
}

/** Curves by their names. */
export type Curves = ReadonlyMap<string, readonly MetricPoint[]>;

export type Figure = readonly [name: string, step: unknown, value: unknown];

/** Sorts figures into curves, in order of appearance. Of a step that occurs twice, the later counts. Leaves out values of other types. */
export function curvesOf(figures: Iterable<Figure>): Curves {
  const curves = new Map<string, Map<number, number>>();
  for (const [name, step, given] of figures) {
    const value = typeof given === "string" ? nonFinite(given) : given;
    // Names end up on terminals.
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

/** Leaves about `most` points: both ends, and the lowest and the highest of each equal stretch of steps. */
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

/** Returns the figures of an object that has a `step`. */
export function figuresIn(row: unknown): Figure[] {
  const { step, ...values } = Object(row) as Record<string, unknown>;
  return Object.entries(values).map(([name, value]) => [name, step, value]);
}

/** Reads `nan`, `-inf` or `Infinity`. */
function nonFinite(text: string): number | undefined {
  const [, sign, word] = /^([-+]?)(?:(nan)|inf|infinity)$/i.exec(text) ?? [];
  return sign === undefined ? undefined : word ? Number.NaN : Number(`${sign}Infinity`);
}

/** Reads a number as Python prints it. Undefined for any other text. */
export function numberOf(text = ""): number | undefined {
  const number = Number(text.trim() || Number.NaN);
  return Number.isNaN(number) ? nonFinite(text.trim()) : number;
}

/** Python writes NaN and Infinity into JSON without quotes. They become texts. */
export function parsedOrEmpty(json: string): unknown {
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
