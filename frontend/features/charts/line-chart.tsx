import dynamic from "next/dynamic";
import { type ReactNode, useMemo, useState } from "react";
import styles from "./charts.module.css";
import { colourOf, formatMetricValue, type Series, smoothPoints } from "./curve.ts";

const Plot = dynamic(async () => (await import("./plot.tsx")).Plot);

export interface ChartProps {
  readonly name: string;
  /** The lines to draw. There must be at least one, and none may be empty. */
  readonly series: readonly Series[];
  /** The unit of the x axis. Defaults to `step`. */
  readonly unit?: string;
  /** The smoothing factor, in [0, 1). It affects only the drawn line, not the values shown as text. */
  readonly smoothing?: number;
  readonly isLog?: boolean;
  readonly marks?: readonly number[];
  /** The step whose value the caption shows until the user points at another. Defaults to the last. */
  readonly headlineStep?: number | undefined;
  readonly children?: ReactNode;
}

/** Charts one metric for one or more runs. Every value can be read with the pointer, the arrow keys or a screen reader. */
export function LineChart({
  name,
  series,
  unit = "step",
  smoothing = 0,
  isLog = false,
  marks = [],
  headlineStep,
  children,
}: ChartProps) {
  const drawn = useMemo(
    () => series.map((one) => ({ ...one, points: smoothPoints(one.points, smoothing) })),
    [series, smoothing],
  );
  const [chosen, choose] = useState<number>();
  const [pointed, point] = useState<number>();
  const { points } = series.reduce((longest, one) =>
    (one.points.at(-1)?.step ?? 0) > (longest.points.at(-1)?.step ?? 0) ? one : longest,
  );
  const cursor = points[chosen ?? -1]?.step;
  const headline = Math.max(
    0,
    points.findLastIndex(({ step }) => step <= (headlineStep ?? step)),
  );
  const x = cursor ?? pointed ?? points[headline]?.step ?? 0;
  const values = series.map((one) =>
    formatMetricValue((one.points.findLast(({ step }) => step <= x) ?? one.points[0])?.value ?? 0),
  );
  const place = `at ${unit} ${Number.isInteger(x) ? x.toLocaleString("en") : formatMetricValue(x)}`;
  const hasLabels = series.some(({ label }) => label !== undefined);
  return (
    <figure className={styles.chart}>
      <figcaption>
        <span className={styles.name}>{name}</span>
        <span>
          {!hasLabels && <strong>{values[0]}</strong>} {place}
        </span>
      </figcaption>
      <div className={styles.plot}>
        <Plot key={unit} series={drawn} isLog={isLog} marks={marks} cursor={cursor} onPoint={point} />
        <input
          type="range"
          className="visually-hidden"
          min={0}
          max={points.length - 1}
          value={chosen ?? headline}
          aria-label={`${name}, by ${unit}`}
          aria-valuetext={`${values.join(", ")} ${place}`}
          onChange={({ target }) => choose(Number(target.value))}
          onBlur={() => choose(undefined)}
        />
      </div>
      {hasLabels && (
        <ul className={styles.legend}>
          {[...series.entries()].map(([at, { label }]) => (
            <li key={at} style={{ borderColor: colourOf(at) }}>
              {label} <strong>{values[at]}</strong>
            </li>
          ))}
        </ul>
      )}
      {children}
    </figure>
  );
}
