/** Where a job writes its figures, below /output: one JSON object a line, such as `{"step": 10, "loss": 1.25}`. */
export const METRICS_FILE = "metrics.jsonl";

/** A measured value at a step of the training. */
export interface MetricPoint {
  readonly step: number;
  readonly value: number;
}

/**
 * Parses a job's metrics. Returns a curve for each name except `step`, in order of appearance. If a job
 * writes a step again after a restart, the newer line counts. Other lines are ignored.
 */
export function readMetrics(text: string): ReadonlyMap<string, readonly MetricPoint[]> {
  const curves = new Map<string, Map<number, number>>();
  for (const line of text.split("\n")) {
    const figures = figuresOf(line);
    const step = figures.get("step");
    if (step === undefined) continue;
    figures.delete("step");
    for (const [name, value] of figures) {
      const curve = curves.get(name) ?? new Map<number, number>();
      curves.set(name, curve.set(step, value));
    }
  }
  return new Map(
    [...curves].map(([name, curve]) => [
      name,
      [...curve].map(([step, value]) => ({ step, value })).sort((one, other) => one.step - other.step),
    ]),
  );
}

/** Returns the numbers in one line, or none if it is not a JSON object. */
function figuresOf(line: string): Map<string, number> {
  try {
    const value: unknown = JSON.parse(line);
    const entries = Object.entries(value ?? {});
    // Names end up on terminals.
    return new Map(entries.filter(([name, figure]) => Number.isFinite(figure) && /^\P{C}*$/u.test(name)));
  } catch {
    return new Map();
  }
}
