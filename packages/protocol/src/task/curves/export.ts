import { type CsvCell, toCsv } from "../../base/csv.ts";
import { pagesOf } from "./points.ts";
import type { FoundCurves } from "./search.ts";

const CELLS_PER_PIECE = 16_384;

/**
 * Yields every point of some curves as CSV, piece by piece: a row for each step, and a column for each metric. A cell is
 * empty where a metric has no value.
 */
export async function* curvesCsv(
  found: FoundCurves,
  names: readonly string[] = [...found.curves.keys()],
  pagePoints?: number,
): AsyncGenerator<string> {
  yield toCsv([["step", ...names]]);
  for await (const page of pagesOf(found.pointsOf(names), pagePoints)) {
    const columns = names.map((name) => ({ steps: [], values: [], ...page.get(name), at: 0 }));
    let rows: CsvCell[][] = [];
    for (;;) {
      let step = Number.POSITIVE_INFINITY;
      for (const { steps, at } of columns) step = Math.min(step, steps[at] ?? step);
      if (step === Number.POSITIVE_INFINITY) break;
      rows.push([
        step,
        ...columns.map((one) => (one.steps[one.at] === step ? one.values[one.at++] : undefined)),
      ]);
      if (rows.length * names.length < CELLS_PER_PIECE) continue;
      yield toCsv(rows);
      rows = [];
    }
    yield toCsv(rows);
  }
}
