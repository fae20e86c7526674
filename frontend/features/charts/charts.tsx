import { formatCost, type Token } from "@dekuper/protocol";
import { type ReactNode, useMemo, useState } from "react";
import { formatUnits } from "viem";
import { Button } from "../../ui/button.tsx";
import { Choices } from "../../ui/choices.tsx";
import { Empty } from "../../ui/page.tsx";
import type { Shown } from "../run/use-spec.ts";
import { mainFigure } from "../watch/figures.ts";
import type { Usage } from "../watch/usage.ts";
import styles from "./charts.module.css";
import { type ChartProps, LineChart } from "./line-chart.tsx";

/** Number of charts to add with each click. */
const PAGE = 12;
const GB = 2 ** 30;
const USAGE: Readonly<Record<string, (usage: Usage) => number | undefined>> = {
  "GPU load, %": ({ gpu }) => gpu?.load,
  "GPU memory, GB": ({ gpu }) => gpu && gpu.bytes / GB,
  "Memory, GB": ({ memoryBytes }) => memoryBytes && memoryBytes / GB,
};

type Props = Shown & { token: Token };

/** The cost of a run, spread evenly over the steps of its main curve. */
function paceOf({ run, view: { figures, moments } }: Shown) {
  const name = mainFigure(figures) ?? "";
  const points = figures.get(name) ?? [];
  const [first = 0, second = first, last = 0] = [0, 1, -1].map((at) => points.at(at)?.step);
  // A resumed run does not begin at step 0.
  const start = Math.max(0, 2 * first - second);
  const { cost } = run;
  return {
    name,
    points,
    start,
    last,
    cost,
    steps: Math.max(1, Math.round(last - start)),
    marks: moments.flatMap(({ step }) => step ?? []),
  };
}

/** A run's loss, and what more steps would cost. */
export function MainChart({ token, ...shown }: Props) {
  const { name, points, last, cost, steps, marks } = paceOf(shown);
  const series = useMemo(() => [{ points }], [points]);
  if (points.length === 0) return null;
  const goal = 10 ** Math.ceil(Math.log10(Math.max(1, last) + 1));
  // The first minutes pay mostly for the start.
  const canTell =
    shown.run.state === "running" &&
    points.length > 1 &&
    goal < 1e15 &&
    Date.now() / 1000 - shown.run.startedAt > 120;
  return (
    <LineChart name={name} series={series} marks={marks}>
      {canTell && (
        <p>
          At this pace, about {formatCost((cost * BigInt(Math.round(goal - last))) / BigInt(steps), token)}{" "}
          more to step {goal.toLocaleString("en")}.
        </p>
      )}
    </LineChart>
  );
}

/** All curves of a run, and what its first worker has used while this page was open. */
export function RunCharts({ token, ...shown }: Props) {
  const { run, view } = shown;
  const [unit, setUnit] = useState("step");
  const { start, cost, steps, marks } = paceOf(shown);
  const xOf = (step: number) =>
    unit === "step" ? step : ((step - start) * Number(formatUnits(cost, token.decimals))) / steps;
  const own = [...view.figures].map(([name, points]) => ({
    ...{ name, unit, marks: marks.map(xOf) },
    series: [
      { points: unit === "step" ? points : points.map(({ step, value }) => ({ step: xOf(step), value })) },
    ],
  }));
  const used = Object.entries(USAGE).flatMap(([name, read]) => {
    const points = view.usage.flatMap((usage) =>
      [read(usage) ?? []]
        .flat()
        .map((value) => ({ step: Number(((usage.time - run.orderedAt) / 60).toFixed(2)), value })),
    );
    return points.length === 0 ? [] : { name, unit: "minute", series: [{ points }], isLog: false };
  });
  if (own.length + used.length === 0)
    return (
      <Empty title="No curves">
        Print lines such as <code>step 10 loss 0.4</code>, or write <code>metrics.jsonl</code>. TensorBoard's,
        Trainer's and Lightning's files work too.
      </Empty>
    );
  return (
    <ChartGrid charts={[...own, ...used]}>
      <Choices
        label="X axis"
        options={{ step: "By step", cost: `By cost in ${token.symbol}` }}
        value={unit}
        onChange={setUnit}
      />
    </ChartGrid>
  );
}

/** Charts with the controls that they share. `first`: how many to show before a click. */
export function ChartGrid({
  charts,
  first = PAGE,
  children,
}: {
  charts: readonly ChartProps[];
  first?: number;
  children?: ReactNode;
}) {
  const [smoothing, setSmoothing] = useState(0);
  const [isLog, setLog] = useState(false);
  const [count, setCount] = useState(first);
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
        <span className={styles.zoom}>Drag to zoom; a double click goes back</span>
      </div>
      <div className={styles.charts}>
        {charts.slice(0, count).map((chart) => (
          <LineChart key={chart.name} smoothing={smoothing} isLog={isLog} {...chart} />
        ))}
      </div>
      {charts.length > count && (
        <Button onClick={() => setCount(count + PAGE)}>More charts ({charts.length - count})</Button>
      )}
    </>
  );
}
