import uPlot from "uplot";

/** Pads the values as uPlot does, but the axis of a share, such as an accuracy, stays between 0 and 1. An empty plot has null. */
export function yRangeOf(min: number | null, max: number | null): uPlot.Range.MinMax {
  if (min === null || max === null) return [null, null];
  const [low, high] = uPlot.rangeNum(min, max, 0.1, true);
  return min >= 0 && max <= 1 ? [Math.max(0, low ?? 0), Math.min(1, high ?? 1)] : [low, high];
}
