import { findMetrics, mayHoldMetrics, outputInMemory } from "@dekuper/client/internal";
import type { readMetrics } from "@dekuper/protocol";
import { isCurveFile, METRICS_FILE } from "@dekuper/protocol";
import { thinned, tidyCurves } from "@dekuper/protocol/internal";
import { type LogBuffer, MAX_CHART_POINTS } from "./log-buffer.ts";

export type MetricCurves = ReturnType<typeof readMetrics>;
type Files = ReadonlyMap<string, Uint8Array>;

export const downsampleMetrics = (figures: MetricCurves, most: number): MetricCurves =>
  new Map([...figures].map(([name, points]) => [name, thinned(points, most)]));

/** Adds the metrics from `others` that `figures` does not have. */
export const withMissingMetrics = (figures: MetricCurves, others: MetricCurves): MetricCurves =>
  new Map([...figures, ...[...others].filter(([name]) => !figures.has(name))]);

/** Caches the metrics parsed from files, which change far less often than the log. */
const parsedFilesCache = new WeakMap<
  Files,
  { readonly sources: readonly Uint8Array[]; readonly figures: MetricCurves }
>();

async function metricsFromFiles(files: Files): Promise<MetricCurves> {
  const paths = [...files.keys()].filter(mayHoldMetrics);
  const sources = paths.map((path) => files.get(path) as Uint8Array);
  const known = parsedFilesCache.get(files);
  if (known?.sources.length === sources.length && known.sources.every((bytes, at) => bytes === sources[at]))
    return known.figures;
  // The single values of metrics.json make no chart.
  const output = outputInMemory(
    new Map([...files].filter(([path]) => path === METRICS_FILE || isCurveFile(path))),
  );
  const figures = downsampleMetrics(await findMetrics(output), MAX_CHART_POINTS);
  parsedFilesCache.set(files, { sources, figures });
  return figures;
}

/** Collects a run's metrics from metrics.jsonl, from the files that its libraries write, and from its log. */
export async function collectMetrics(files: Files, log: LogBuffer): Promise<MetricCurves> {
  return withMissingMetrics(await metricsFromFiles(files), tidyCurves(log.curves.figures()));
}

/** Returns the name of the most informative metric: the loss, or else the first one. */
export function mainMetricName(figures: MetricCurves): string | undefined {
  const names = [...figures.keys()];
  return names.find((name) => /loss/i.test(name)) ?? names[0];
}

/** Prepends earlier metrics to the ones that continue them. Where steps were repeated, the later values win. */
export function joinMetrics(earlier: MetricCurves, later: MetricCurves): MetricCurves {
  const start = later.get(mainMetricName(later) ?? "")?.[0]?.step ?? Number.POSITIVE_INFINITY;
  const curves = [...new Set([...later.keys(), ...earlier.keys()])].map((name) => {
    const own = later.get(name) ?? [];
    const before = (earlier.get(name) ?? []).filter(({ step }) => step < (own[0]?.step ?? start));
    return [name, before.length === 0 ? own : [...thinned(before, MAX_CHART_POINTS), ...own]] as const;
  });
  return new Map(curves.filter(([, points]) => points.length > 0));
}
