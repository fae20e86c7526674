import { mainMetricName } from "@dekuper/client/internal/progress";
import type { Token, UsageSample } from "@dekuper/protocol";
import { type ReactNode, useMemo, useState } from "react";
import { formatUnits } from "viem";
import { Button } from "../../ui/button.tsx";
import { Choices } from "../../ui/choices.tsx";
import { Empty } from "../../ui/page.tsx";
import { useFullMetrics } from "../supervisor/use-lineage.ts";
import type { MetricCurves } from "../watch/figures.ts";
import type { RunSectionProps } from "../watch/run-view.ts";
import styles from "./charts.module.css";
import { ExportButton } from "./export-button.tsx";
import { type ChartProps, LineChart } from "./line-chart.tsx";

/** Number of charts shown at first, and added by each click on "More charts". */
const CHARTS_PER_PAGE = 12;
/** The resource usage charts: each has a title, an index into a `UsageSample`, and a divisor that gives the chart's unit. */
const USAGE_CHARTS = [
  ["GPU load, %", 2, 1],
  ["GPU memory, GB", 3, 1024],
  ["Memory, GB", 4, 1024],
] as const;
const MISSING_STEPS_MESSAGE = "Earlier steps are missing: a previous provider did not send its log.";

type Props = RunSectionProps & { token: Token };

/** Returns the training steps at which the run restarted, or resumed from an earlier run. */
function restartStepsOf({ figures: own, moments }: RunSectionProps["view"], whole: MetricCurves): number[] {
  const name = mainMetricName(own) ?? "";
  const [start = 0, first = 0] = [own, whole].map((figures) => figures.get(name)?.[0]?.step);
  return [...(start > first ? [start] : []), ...moments.flatMap(({ step }) => step ?? [])];
}

/** Charts the run's main metric, usually the loss. */
export function MainChart({ run, view }: RunSectionProps) {
  const { figures, earlier } = useFullMetrics(run, view.figures);
  const name = mainMetricName(figures) ?? "";
  const points = figures.get(name);
  const series = useMemo(() => [{ points: points ?? [] }], [points]);
  if (points === undefined) return null;
  return (
    <LineChart name={name} series={series} marks={restartStepsOf(view, figures)}>
      {earlier?.isWhole === false && <p>{MISSING_STEPS_MESSAGE}</p>}
    </LineChart>
  );
}

function usageCharts(samples: readonly UsageSample[], startedAt: number): ChartProps[] {
  const start = Math.min(startedAt, samples[0]?.[0] ?? startedAt);
  const [unit, seconds] = (samples.at(-1)?.[0] ?? 0) - start > 4 * 3600 ? ["hour", 3600] : ["minute", 60];
  // Sort and deduplicate the samples: two providers overlap while a run moves, and their clocks differ.
  const inOrder = [
    ...new Map(samples.map((sample) => [Math.round((100 * (sample[0] - start)) / seconds) / 100, sample])),
  ].sort(([one], [other]) => one - other);
  return USAGE_CHARTS.flatMap(([name, field, units]) => {
    const points = inOrder.flatMap(([step, { [field]: value }]) =>
      value === null ? [] : { step, value: value / units },
    );
    return points.length === 0 ? [] : { name, unit, series: [{ points }], isLog: false };
  });
}

/** Charts all metrics of a run, and the GPU and memory usage of its first worker. */
export function RunCharts({ run, view, token }: Props) {
  const [unit, setUnit] = useState("step");
  const { figures, earlier } = useFullMetrics(run, view.figures);
  // For the cost axis, spread the run's cost evenly over its steps. Count from the first step that a provider timed, or else
  // from the first point of this run's main metric.
  const own = view.figures.get(mainMetricName(view.figures) ?? "") ?? [];
  const timed = [...(run.local?.launched?.former ?? []).map(({ progress }) => progress), view.sites?.[0]];
  const [first = 0, last = 0] = [
    timed.flatMap((one) => one?.attempts ?? []).find(({ steps }) => steps)?.steps?.first ?? own[0]?.step,
    own.at(-1)?.step,
  ];
  const costEach = Number(formatUnits(run.cost, token.decimals)) / Math.max(1, last - first);
  const xOf = (step: number): number => (unit === "step" ? step : (step - first) * costEach);
  const marks = restartStepsOf(view, figures).map(xOf);
  const curves = [...figures].flatMap(([name, all]) => {
    const points =
      unit === "step"
        ? all
        : all.flatMap(({ step, value }) => (step < first ? [] : { step: xOf(step), value }));
    return points.length === 0 ? [] : { name, unit, marks, series: [{ points }] };
  });
  const samples = [...(earlier?.usage ?? []), view.usage].flatMap((usage) => usage?.samples ?? []);
  if (figures.size + samples.length === 0)
    return (
      <Empty title="No curves">
        Print lines such as <code>step 10 loss 0.4</code>, or write <code>metrics.jsonl</code> or a CSV file
        with a column of steps or epochs. TensorBoard's and Trainer's files work too.
      </Empty>
    );
  return (
    <>
      <ChartGrid
        charts={[
          ...curves.slice(0, CHARTS_PER_PAGE - USAGE_CHARTS.length),
          ...usageCharts(samples, run.startedAt),
          ...curves.slice(CHARTS_PER_PAGE - USAGE_CHARTS.length),
        ]}
      >
        <Choices
          label="X axis"
          options={{ step: "By step", cost: `By cost in ${token.symbol}` }}
          value={unit}
          onChange={setUnit}
        />
        {figures.size > 0 && <ExportButton run={run} figures={figures} />}
      </ChartGrid>
      {samples.length > 0 && (view.status?.workers.length ?? 1) > 1 && (
        <p className="muted">Load and memory are those of worker-0.</p>
      )}
      {earlier?.isWhole === false && <p className="muted">{MISSING_STEPS_MESSAGE}</p>}
    </>
  );
}

/** A grid of charts with shared controls for smoothing and log scale. */
export function ChartGrid({ charts, children }: { charts: readonly ChartProps[]; children?: ReactNode }) {
  const [smoothing, setSmoothing] = useState(0);
  const [isLog, setLog] = useState(false);
  const [count, setCount] = useState(CHARTS_PER_PAGE);
  return (
    <>
      <div className={`muted ${styles.controls}`}>
        {children}
        <label className="row">
          Smoothing
          <input
            type="range"
            min={0}
            max={0.99}
            step={0.01}
            value={smoothing}
            onChange={({ target }) => setSmoothing(Number(target.value))}
          />
        </label>
        <label className="row">
          <input type="checkbox" checked={isLog} onChange={({ target }) => setLog(target.checked)} />
          Log scale
        </label>
        <span className={styles.zoom}>Drag to zoom; double-click to reset</span>
      </div>
      <div className={styles.charts}>
        {charts.slice(0, count).map((chart) => (
          <LineChart key={chart.name} smoothing={smoothing} isLog={isLog} {...chart} />
        ))}
      </div>
      {charts.length > count && (
        <Button onClick={() => setCount(count + CHARTS_PER_PAGE)}>
          More charts ({charts.length - count})
        </Button>
      )}
    </>
  );
}
