/** A measured value at a step of the training. */
export interface MetricPoint {
  readonly step: number;
  readonly value: number;
}

/** Curves by their names. */
export type Curves = ReadonlyMap<string, readonly MetricPoint[]>;

export type Figure = readonly [name: string, step: unknown, value: unknown];

/** Sorts figures into curves, in order of appearance. Of a step that occurs twice, the later counts. Leaves out what is no number. */
export function curvesOf(figures: Iterable<Figure>): Curves {
  const curves = new Map<string, Map<number, number>>();
  for (const [name, step, value] of figures) {
    // Names end up on terminals.
    if (!Number.isFinite(step) || !Number.isFinite(value) || !/^\P{C}*$/u.test(name)) continue;
    curves.set(name, (curves.get(name) ?? new Map()).set(step, value));
  }
  return new Map(
    [...curves].map(([name, curve]) => [
      name,
      [...curve].map(([step, value]) => ({ step, value })).sort((one, other) => one.step - other.step),
    ]),
  );
}

/** Returns the figures of an object that has a `step`. */
export function figuresIn(row: unknown): Figure[] {
  const { step, ...values } = Object(row) as Record<string, unknown>;
  return Object.entries(values).map(([name, value]) => [name, step, value]);
}

export function parsedOrEmpty(json: string): unknown {
  try {
    return JSON.parse(json) ?? {};
  } catch {
    return {};
  }
}
