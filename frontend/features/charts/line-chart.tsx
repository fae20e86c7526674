"use client";

import type { MetricPoint } from "@dekuper/protocol";
import { useMemo, useState } from "react";
import styles from "./charts.module.css";
import { formatFigure, nearestTo, placeOf, rangeOf, thinned } from "./curve.ts";

/** One figure over the steps of a training. Mouse, finger, arrow keys and screen readers get each value. `points`: at least one. */
export function LineChart({ name, points }: { name: string; points: readonly MetricPoint[] }) {
  const drawn = useMemo(() => thinned(points), [points]);
  const range = useMemo(() => rangeOf(drawn), [drawn]);
  /** The selected point, or undefined for the newest. */
  const [chosen, setChosen] = useState<number>();
  const index = Math.min(chosen ?? drawn.length - 1, drawn.length - 1);
  const point = drawn[index];
  if (point === undefined) return null;
  const { x, y } = placeOf(point, range);
  const [lowest, highest] = range.values.map(formatFigure);
  const [first, last] = range.steps.map(formatStep);
  const value = formatFigure(point.value);
  const step = formatStep(point.step);
  return (
    <figure className={styles.chart}>
      <figcaption>
        <span className={styles.name}>{name}</span>
        <span>
          <strong>{value}</strong> at step {step}
        </span>
      </figcaption>
      <div className={styles.values} aria-hidden="true">
        <span>{highest}</span>
        <span>{lowest}</span>
      </div>
      <div className={styles.plot}>
        <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
          <path d={pathOf(drawn.map((each) => placeOf(each, range)))} vectorEffect="non-scaling-stroke" />
        </svg>
        <span className={styles.dot} style={{ left: `${x}%`, top: `${y}%` }} aria-hidden="true" />
        <input
          type="range"
          min={0}
          max={drawn.length - 1}
          value={index}
          aria-label={`${name}, by step`}
          aria-valuetext={`${value} at step ${step}`}
          onChange={({ target }) => setChosen(Number(target.value))}
          onPointerMove={({ buttons, clientX, currentTarget }) => {
            if (buttons !== 0) return; // the slider moves by itself
            const { left, width } = currentTarget.getBoundingClientRect();
            setChosen(nearestTo((100 * (clientX - left)) / width, drawn, range));
          }}
          onPointerLeave={() => setChosen(undefined)}
          onBlur={() => setChosen(undefined)}
        />
      </div>
      <div className={styles.steps} aria-hidden="true">
        <span>{first}</span>
        <span>{last}</span>
      </div>
    </figure>
  );
}

const formatStep = (step: number) => step.toLocaleString("en");

function pathOf(places: readonly { x: number; y: number }[]): string {
  return places.map(({ x, y }, at) => `${at === 0 ? "M" : "L"}${x.toFixed(2)} ${y.toFixed(2)}`).join("");
}
