/** Finds a run's training curves in its output and its log, without requiring changes to the training script. */
import { findCurves, isCurveFile, METRICS_FILE, readMetrics } from "@dekuper/protocol";

/** The points of each curve, by the metric's name. */
export type Metrics = ReturnType<typeof readMetrics>;

/** A local copy of a run's output, on disk or in a page's memory. */
export interface SavedOutput {
  /** Lists the files, relative to `/output`. */
  paths(): Promise<readonly string[]>;
  /** Returns no bytes if the file is missing, or too large to hold curves. */
  read(path: string): Promise<Uint8Array>;
  /** Reads the first worker's log from a delivered result: all of it, or only its last bytes, or those of `rank`. */
  log?(lastBytes?: number, rank?: number): Promise<string>;
}

/** For jobs that write their metrics only once, as a single JSON object. */
const SUMMARY_FILE = "metrics.json";

export const mayHoldMetrics = (path: string): boolean =>
  path === METRICS_FILE || path === SUMMARY_FILE || isCurveFile(path);

export const outputInMemory = (files: ReadonlyMap<string, Uint8Array>): SavedOutput => ({
  paths: async () => [...files.keys()],
  read: async (path) => files.get(path) ?? new Uint8Array(),
});

/** Searches the job's own metrics files, then those of its libraries, then its log, until it has a loss and all `wanted` metrics. */
export async function findMetrics(output: SavedOutput, wanted: readonly string[] = []): Promise<Metrics> {
  const text = async (path: string): Promise<string> => new TextDecoder().decode(await output.read(path));
  const curves = readMetrics(await text(METRICS_FILE));
  const summary = readMetrics((await text(SUMMARY_FILE)).replaceAll("\n", " ").replace("{", '{"step": 0,'));
  const own = new Map([...curves, ...[...summary].filter(([name]) => !curves.has(name))]);
  return findCurves(await output.paths(), output.read, async () => (await output.log?.()) ?? "", {
    own,
    wanted,
  });
}
