import { joinMetrics as joinCurves, outputInMemory, searchOutput } from "@dekuper/client/internal/progress";
import { mayHoldMetrics, type readMetrics, SUMMARY_FILE, thinned } from "@dekuper/protocol";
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
  const output = outputInMemory(new Map([...files].filter(([path]) => path !== SUMMARY_FILE)));
  const figures = downsampleMetrics((await searchOutput(output)).curves, MAX_CHART_POINTS);
  parsedFilesCache.set(files, { sources, figures });
  return figures;
}

/** Collects a run's metrics from metrics.jsonl, from the files that its libraries write, and from its log. */
export async function collectMetrics(files: Files, log: LogBuffer): Promise<MetricCurves> {
  return withMissingMetrics(await metricsFromFiles(files), log.curves.figures());
}

/** Prepends earlier metrics to the ones that continue them, with no more points than a chart can use. */
export const joinMetrics = (earlier: MetricCurves, later: MetricCurves): MetricCurves =>
  joinCurves(earlier, later, MAX_CHART_POINTS);
