import type { MetricPoint } from "@dekuper/protocol";

export interface ChartOptions {
  readonly title: string;
  /** Width in characters, including the axis. */
  readonly width: number;
  /** Height of the plot in lines, excluding the title and the step labels. */
  readonly height: number;
}

/** Draws a curve with plain characters: a title with the newest value, the plot, and the first and last step. */
export function drawChart(
  points: readonly MetricPoint[],
  { title, width, height }: ChartOptions,
): readonly string[] {
  const finite = points.filter(({ value }) => Number.isFinite(value));
  const values = finite.length > 0 ? finite.map(({ value }) => value) : [0];
  const low = values.reduce((one, other) => Math.min(one, other));
  const high = values.reduce((one, other) => Math.max(one, other));
  const [first, last] = [points[0]?.step ?? 0, points.at(-1)?.step ?? 0];
  const labels = [formatMetricValue(high), formatMetricValue(low)];
  const margin = Math.max(...labels.map(({ length }) => length));
  const room = width - margin - 2;
  const columns = meanPerColumn(points, room);
  const plot = Array.from({ length: height }, (_, row) => {
    const label = row === 0 ? labels[0] : row === height - 1 ? labels[1] : "";
    const marks = columns.map((value) => (value !== undefined && rowOf(value) === row ? "*" : " "));
    return `${(label ?? "").padStart(margin)} |${marks.join("")}`.trimEnd();
  });
  const steps = first === last ? `${first}` : `${first}${`${last}`.padStart(room - `${first}`.length)}`;
  return [`${title} ${describeLatestValue(points)}`, ...plot, `${" ".repeat(margin + 2)}${steps}`];

  function rowOf(value: number): number {
    return high === low ? height - 1 : Math.round(((high - value) / (high - low)) * (height - 1));
  }
}

/** Formats a metric's latest value: `0.25`, or `nan since step 40` if it has diverged. */
export function describeLatestValue(points: readonly MetricPoint[]): string {
  const broken = points[points.findLastIndex(({ value }) => Number.isFinite(value)) + 1];
  return `${formatMetricValue(points.at(-1)?.value ?? 0)}${broken ? ` since step ${broken.step}` : ""}`;
}

/** Puts blocks of lines side by side, `gap` characters apart, each as wide as `width`. */
export function sideBySide(
  blocks: readonly (readonly string[])[],
  { width, gap }: { readonly width: number; readonly gap: number },
): readonly string[] {
  const height = Math.max(0, ...blocks.map(({ length }) => length));
  return Array.from({ length: height }, (_, row) =>
    blocks
      .map((block) => (block[row] ?? "").padEnd(width))
      .join(" ".repeat(gap))
      .trimEnd(),
  );
}

/** Buckets points by step into `room` chart columns. Returns each column's mean value, or undefined for an empty column. */
function meanPerColumn(points: readonly MetricPoint[], room: number): (number | undefined)[] {
  const first = points[0]?.step ?? 0;
  const range = (points.at(-1)?.step ?? 0) - first;
  const sums = Array.from({ length: room }, () => ({ sum: 0, count: 0 }));
  for (const { step, value } of points) {
    const column = sums[range === 0 ? 0 : Math.round(((step - first) / range) * (room - 1))];
    if (column === undefined || !Number.isFinite(value)) continue;
    column.sum += value;
    column.count += 1;
  }
  return sums.map(({ sum, count }) => (count === 0 ? undefined : sum / count));
}

/** Formats a number with three significant digits: `0.00123`, `12.3`, `5,120`, `nan`. */
export function formatMetricValue(value: number): string {
  if (!Number.isFinite(value)) return `${value}`.replace("Infinity", "inf").toLowerCase();
  if (Math.abs(value) >= 1e12) return value.toExponential(2);
  if (Math.abs(value) >= 100) return Math.round(value).toLocaleString("en-US");
  return `${Number(value.toPrecision(3))}`;
}
