import type { MetricPoint } from "@dekuper/protocol";

/** One line of a chart. */
export interface Series {
  readonly label?: string;
  readonly points: readonly MetricPoint[];
}

const COLOURS = ["accent", "info", "warning", "violet", "bad", "text"];

/** Returns the CSS colour for the chart line with this index. */
export const colourOf = (line: number): string => `var(--${COLOURS[line % COLOURS.length]})`;

/** Smooths points with a bias-corrected exponential moving average. `weight` is the decay factor, and must be below 1. */
export function smoothPoints(points: readonly MetricPoint[], weight: number): readonly MetricPoint[] {
  if (weight === 0) return points;
  let [mean, count] = [0, 0];
  return points.map(({ step, value }) => {
    if (!Number.isFinite(value)) return { step, value };
    mean = weight * mean + (1 - weight) * value;
    return { step, value: mean / (1 - weight ** ++count) };
  });
}

const numberFormatFor = (notation: Intl.NumberFormatOptions["notation"]) =>
  new Intl.NumberFormat("en", { maximumSignificantDigits: 4, notation });
const NUMBER_FORMATS = {
  large: numberFormatFor("compact"),
  small: numberFormatFor("scientific"),
  usual: numberFormatFor("standard"),
};

/** Formats a number with four significant digits. */
export function formatMetricValue(value: number): string {
  const size = Math.abs(value);
  return NUMBER_FORMATS[size >= 1e5 ? "large" : size > 0 && size < 1e-3 ? "small" : "usual"]
    .format(value)
    .replace("E", "e");
}
