import type { RunOverview } from "@dekuper/client";
import { mainMetricName } from "@dekuper/client/internal/progress";
import { skipToken, useQueries } from "@tanstack/react-query";
import { useEffect, useState } from "react";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { ChartGrid } from "../charts/charts.tsx";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { useEarlierMetrics } from "../supervisor/use-lineage.ts";
import type { RunListEntries } from "../watch/entries.ts";
import { joinMetrics } from "../watch/figures.ts";
import { summaryOf } from "../watch/lineage.ts";
import { idOf } from "../watch/run-states.ts";
import { Differences } from "./differences.tsx";
import { uniqueLabelsOf } from "./labels.ts";
import styles from "./runs.module.css";

interface ComparisonProps {
  readonly runs: readonly RunOverview[];
  readonly entries: RunListEntries;
  /** The metric by which the list is sorted. */
  readonly preferred: string | undefined;
  readonly onClear: () => void;
}

/** Compares one metric of the selected runs in a chart that sticks to the bottom of the window. Of two, it lists the differences. */
export function Comparison({ runs, entries, preferred, onClear }: ComparisonProps) {
  const supervision = useSupervision();
  const dekuper = supervision?.dekuper;
  const [chosen, choose] = useState<string>();
  const earlier = useEarlierMetrics(runs);
  const ended = useQueries({
    queries: runs.map((run) => ({
      queryKey: ["summary", idOf(run), run.phase],
      queryFn: dekuper && !run.isActive ? async () => (await summaryOf(dekuper, run)) ?? null : skipToken,
      structuralSharing: false,
    })),
  });
  useEffect(() => {
    for (const run of runs) if (run.isActive) supervision?.watchOf(run).follow();
  }, [runs, supervision]);
  const all = runs.map((run, at) =>
    joinMetrics(
      earlier[at]?.figures ?? new Map(),
      ended[at]?.data?.figures ?? supervision?.watchOf(run).view.figures ?? new Map(),
    ),
  );
  const metrics = new Map(all.flatMap((figures) => [...figures]));
  const name =
    [chosen, preferred].find((one) => one !== undefined && metrics.has(one)) ?? mainMetricName(metrics);
  const labels = uniqueLabelsOf(runs.map((run) => ({ ...run, note: entries.get(idOf(run))?.note })));
  const series = all.flatMap((figures, at) => {
    const points = figures.get(name ?? "");
    return points === undefined ? [] : { label: labels[at] as string, points };
  });
  const isReading = ended.some(({ isLoading }) => isLoading);
  const clear = (
    <Button size="small" onClick={onClear}>
      Clear
    </Button>
  );
  return (
    <section className={styles.comparison} aria-label="Comparison">
      {name === undefined ? (
        <div className="row spread">
          <p role="status">{isReading ? "Reading the curves…" : "These runs have no charts."}</p>
          {clear}
        </div>
      ) : (
        <ChartGrid charts={[{ name, series }]}>
          <select
            className={styles.select}
            aria-label="Metric"
            value={name}
            onChange={({ target }) => choose(target.value)}
          >
            {[...metrics.keys()].map((metric) => (
              <option key={metric} value={metric}>
                {metric}
              </option>
            ))}
          </select>
          {clear}
          {series.length < runs.length && !isReading && (
            <span>Missing for {counted(runs.length - series.length, "run")}</span>
          )}
        </ChartGrid>
      )}
      {runs.length === 2 && <Differences runs={runs} labels={labels} />}
    </section>
  );
}
