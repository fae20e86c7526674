import { useState } from "react";
import styles from "./bar-chart.module.css";

export interface Bar {
  readonly key: string | number;
  readonly label: string;
  readonly size: number;
  /** The size as people read it, with its unit. */
  readonly text: string;
}

/** Bars along a time axis. The caption shows `total`, or the bar under the pointer. Screen readers get a list. */
export function BarChart({ bars, total }: { bars: readonly Bar[]; total: Pick<Bar, "label" | "text"> }) {
  const [pointedKey, setPointedKey] = useState<Bar["key"]>();
  const caption = bars.find(({ key }) => key === pointedKey) ?? total;
  const [tallest] = bars.toSorted((one, other) => other.size - one.size);
  return (
    <figure className={styles.chart}>
      <figcaption>
        <strong>{caption.text}</strong> <span className="muted">{caption.label}</span>
      </figcaption>
      <div className={styles.scale} aria-hidden="true">
        {tallest?.text}
      </div>
      <ol className={styles.bars} onPointerLeave={() => setPointedKey(undefined)}>
        {bars.map(({ key, label, size, text }) => (
          <li key={key} onPointerEnter={() => setPointedKey(key)}>
            <span className="visually-hidden">{`${label}: ${text}`}</span>
            {size > 0 && <div style={{ height: `${(100 * size) / (tallest?.size ?? size)}%` }} />}
          </li>
        ))}
      </ol>
      <div className={styles.axis} aria-hidden="true">
        <span>{bars[0]?.label}</span>
        <span>{bars.length > 1 && bars.at(-1)?.label}</span>
      </div>
    </figure>
  );
}
