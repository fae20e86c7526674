/** The curves of a deleted run, which its tombstone retains while a later run of the same training shows them. */

import { type FoundCurves, type SearchOptions, thinned } from "@dekuper/protocol";
import type { Metrics } from "../read/metrics.ts";
import type { RetainedCurve } from "../record.ts";

/** Listings read whole records, so a tombstone must stay below about a megabyte. */
const MAX_POINTS = 50_000;
const MIN_POINTS_PER_CURVE = 100;

/** `shown` are the curves that a run shows by default, and `all` those that it can show on request. */
export function retainCurves(shown: Metrics, all: Metrics): RetainedCurve[] {
  const curves = new Map([...shown, ...[...all].filter(([name]) => !shown.has(name))]);
  const most = Math.max(MIN_POINTS_PER_CURVE, MAX_POINTS / curves.size);
  return [...curves].map(([name, points]) => ({
    name,
    ...(!shown.has(name) && { isOptional: true }),
    points: thinned(points, most).map(({ step, value }) => [step, `${value}`]),
  }));
}

export function restoreCurves(
  retained: readonly RetainedCurve[],
  { wanted = [], hasAllResults }: SearchOptions,
): FoundCurves {
  const curves = new Map(
    retained
      .filter(({ isOptional }) => !isOptional || hasAllResults || wanted.length > 0)
      .map(({ name, points }) => [name, points.map(([step, value]) => ({ step, value: Number(value) }))]),
  );
  return {
    curves,
    pointsOf: (names) => async (onPoint) => {
      for (const name of names)
        for (const { step, value } of curves.get(name) ?? []) onPoint(name, step, value);
    },
  };
}
