import { METRICS_FILE } from "@dekuper/protocol";
import { Section } from "../../ui/page.tsx";
import type { Figures } from "../watch/figures.ts";
import styles from "./charts.module.css";
import { LineChart } from "./line-chart.tsx";

/** Maximum number of charts. The rest is only counted. */
const SHOWN = 6;

/** Charts of a job's metrics, such as loss and throughput. */
export function Charts({ figures }: { figures: Figures }) {
  if (figures.size === 0) return null;
  return (
    <Section title="Charts">
      <div className={styles.charts}>
        {[...figures].slice(0, SHOWN).map(([name, points]) => (
          <LineChart key={name} name={name} points={points} />
        ))}
      </div>
      {figures.size > SHOWN && (
        <p className={styles.more}>
          {figures.size - SHOWN} more in <code>{METRICS_FILE}</code>
        </p>
      )}
    </Section>
  );
}
