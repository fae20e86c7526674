import "uplot/dist/uPlot.min.css";
import { useEffect, useEffectEvent, useRef, useSyncExternalStore } from "react";
import uPlot from "uplot";
import styles from "./charts.module.css";
import { colourOf, formatMetricValue, type Series } from "./curve.ts";
import { yRangeOf } from "./y-range.ts";

export interface PlotProps {
  readonly series: readonly Series[];
  readonly isLog: boolean;
  /** The x values at which to draw a vertical marker, such as restarts. */
  readonly marks: readonly number[];
  /** The x value that the user has selected with the keyboard, if any. */
  readonly cursor: number | undefined;
  readonly onPoint: (x: number | undefined) => void;
}

function subscribeToTheme(listener: () => void): () => void {
  const [system, chosen] = [matchMedia("(prefers-color-scheme: dark)"), new MutationObserver(listener)];
  system.addEventListener("change", listener);
  chosen.observe(document.documentElement, { attributeFilter: ["data-theme"] });
  return () => {
    system.removeEventListener("change", listener);
    chosen.disconnect();
  };
}

/** Draws curves on a canvas. Dragging zooms in, and a double click zooms out. */
export function Plot({ series, isLog, marks, cursor, onPoint }: PlotProps) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const theme = useSyncExternalStore(subscribeToTheme, () => getComputedStyle(document.body).color);
  const pointed = useEffectEvent(onPoint);
  const marked = useEffectEvent(() => marks);
  const count = series.length;
  useEffect(() => {
    const parent = box.current as HTMLElement;
    /** Resolves a CSS variable to a concrete colour, because a canvas does not support variables. */
    const resolved = (colour: string) => {
      parent.style.color = colour;
      return getComputedStyle(parent).color || theme;
    };
    const [text, grid, warning] = [
      resolved("var(--text-muted)"),
      resolved("var(--border)"),
      resolved("var(--warning)"),
    ];
    const axis: uPlot.Axis = {
      stroke: text,
      font: `11px ${getComputedStyle(parent).fontFamily}`,
      ticks: { show: false },
      grid: { stroke: grid, width: 1 },
      values: (_, ticks) => ticks.map((tick) => (tick === null ? "" : formatMetricValue(tick))),
    };
    const drawMarks = (chart: uPlot) => {
      const { ctx, bbox } = chart;
      ctx.save();
      ctx.fillStyle = warning;
      for (const x of marked().map((mark) => chart.valToPos(mark, "x", true)))
        if (x >= bbox.left) ctx.fillRect(x, bbox.top, devicePixelRatio, bbox.height);
      ctx.restore();
    };
    const size = () => ({ width: parent.clientWidth, height: parent.clientHeight });
    const lines = Array.from({ length: count }, (_, at) => ({
      stroke: resolved(colourOf(at)),
      width: 1.75,
      spanGaps: true,
      points: { show: ({ data }: uPlot) => data[0].length < 3 },
    }));
    const chart = new uPlot(
      {
        ...size(),
        legend: { show: false },
        cursor: { y: false },
        scales: {
          x: { time: false },
          y: isLog ? { distr: 3 } : { range: (_, min, max) => yRangeOf(min, max) },
        },
        axes: [
          { ...axis, size: 24, space: 70, grid: { show: false } },
          { ...axis, size: 52 },
        ],
        series: [{}, ...lines],
        hooks: { draw: [drawMarks], setCursor: [({ cursor, data }) => pointed(data[0][cursor.idx ?? -1])] },
      },
      [[], ...lines.map(() => [])],
      parent,
    );
    plot.current = chart;
    const resized = new ResizeObserver(() => chart.setSize(size()));
    resized.observe(parent);
    return () => {
      resized.disconnect();
      chart.destroy();
    };
  }, [count, isLog, theme]);
  // biome-ignore lint/correctness/useExhaustiveDependencies: another theme makes a new plot, which needs the data
  useEffect(() => {
    const chart = plot.current as uPlot;
    const [xs] = chart.data;
    const { min = 0, max = 0 } = chart.scales.x ?? {};
    const isZoomed =
      min !== null && xs.length > 1 && (min > (xs[0] as number) || max < (xs.at(-1) as number));
    const tables = series.map(
      ({ points }): uPlot.AlignedData => [
        points.map(({ step }) => step),
        points.map(({ value }) => (!Number.isFinite(value) || (isLog && value <= 0) ? null : value)),
      ],
    );
    chart.setData(uPlot.join(tables), !isZoomed);
    if (isZoomed) chart.redraw();
  }, [series, isLog, theme]);
  useEffect(() => {
    plot.current?.setCursor(
      { left: cursor === undefined ? -10 : plot.current.valToPos(cursor, "x"), top: 0 },
      false,
    );
  }, [cursor]);
  return <div ref={box} className={styles.canvas} aria-hidden="true" />;
}
