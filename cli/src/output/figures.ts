import { curveNamed, DekuperError, type readMetrics } from "@dekuper/protocol";
import { describeLatestValue, drawChart, formatMetricValue, sideBySide } from "./chart.ts";
import { printFields } from "./table.ts";
import type { Terminal } from "./terminal.ts";

export type MetricCurves = ReturnType<typeof readMetrics>;

const CHART_SIZE = { width: 38, height: 6 };
const CHART_GAP_COLUMNS = 4;

/** The maximum number of metric names to list in a message. */
const MAX_LISTED_METRICS = 40;

export const METRIC_SOURCES =
  "Dekuper finds metrics in metrics.jsonl, in CSV files with a column of steps or epochs, in the files of TensorBoard and Trainer, and in lines of the log such as `step 10 acc 0.5`.";

/** Lists the available metrics in a sentence, such as `There are loss, acc, and lr.` */
export function describeMetrics(names: readonly string[]): string {
  const more = names.length > MAX_LISTED_METRICS ? [`${names.length - MAX_LISTED_METRICS} more`] : [];
  const list = new Intl.ListFormat("en").format([...names.slice(0, MAX_LISTED_METRICS), ...more]);
  return names.length === 0
    ? "No other metric was found."
    : `There ${names.length > 1 ? "are" : "is"} ${list}.`;
}

/** Returns the metrics selected with `--metric`. Throws `NOT_FOUND` if the run lacks one of them. */
export function selectMetrics(figures: MetricCurves, wanted: readonly string[]): MetricCurves {
  const metrics = [...figures.keys()];
  return new Map(
    wanted.map((metric) => {
      const name = curveNamed(metrics, metric);
      if (name !== undefined) return [name, figures.get(name) ?? []];
      throw new DekuperError("NOT_FOUND", `--metric: the run has no ${metric}. ${describeMetrics(metrics)}`, {
        details: { metric, metrics: metrics.join(",") },
        hint: METRIC_SOURCES,
      });
    }),
  );
}

/**
 * Converts metrics for JSON, which cannot represent NaN or infinity. Finite points go in `figures`, and the others go in
 * `nonFiniteFigures` with their values as strings.
 */
export function metricsJson(all: MetricCurves): object {
  const pointsOf = (areFinite: boolean) =>
    [...all].flatMap(([name, curve]) => {
      const points = curve
        .filter(({ value }) => Number.isFinite(value) === areFinite)
        .map(({ step, value }) => ({ step, value: areFinite ? value : formatMetricValue(value) }));
      return points.length === 0 ? [] : [[name, points] as const];
    });
  return { figures: new Map(pointsOf(true)), nonFiniteFigures: new Map(pointsOf(false)) };
}

/** Draws the first metrics, usually loss and throughput, in pairs within 80 columns. Prints the last value of the others. */
export function printMetrics(out: Terminal, figures: MetricCurves, drawn = 2): void {
  const charts = [...figures]
    .slice(0, drawn)
    .map(([title, points]) => drawChart(points, { title, ...CHART_SIZE }));
  while (charts.length > 0) {
    // Charts are printed side by side unless a title is too long to fit.
    const isPair = charts.slice(0, 2).every(([title = ""]) => title.length <= CHART_SIZE.width);
    out.line();
    for (const line of sideBySide(charts.splice(0, isPair ? 2 : 1), {
      width: CHART_SIZE.width,
      gap: CHART_GAP_COLUMNS,
    }))
      out.line(line);
  }
  const others = [...figures].slice(drawn);
  if (others.length === 0) return;
  out.line();
  printFields(
    out,
    others.map(([title, points]) => [title, describeLatestValue(points)]),
  );
}
