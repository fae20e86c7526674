import type { FoundCurves } from "@dekuper/protocol";
import type { MetricCurves } from "../watch/figures.ts";

/**
 * Returns the charts' curves with all points that were `read`. The charts' own points fill in the steps before and after
 * those, such as a former provider's, and then `isWhole` is false.
 */
export function withChartPoints(
  read: FoundCurves | undefined,
  charts: MetricCurves,
): { readonly found: FoundCurves; readonly isWhole: boolean } {
  const extra = new Map(
    [...charts].map(([name, points]) => {
      const own = read?.curves.get(name) ?? [];
      const [first, last] = [own[0]?.step ?? Number.NaN, own.at(-1)?.step ?? Number.NaN];
      return [name, points.filter(({ step }) => !(step >= first && step <= last))];
    }),
  );
  const pointsOf: FoundCurves["pointsOf"] = (names) => async (onPoint) => {
    for (const name of names) for (const { step, value } of extra.get(name) ?? []) onPoint(name, step, value);
    await read?.pointsOf(names)(onPoint);
  };
  return {
    found: { curves: charts, pointsOf },
    isWhole: [...extra.values()].every(({ length }) => length === 0),
  };
}
