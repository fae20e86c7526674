import { readdir, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { findCurves, METRICS_FILE, readMetrics } from "@dekuper/protocol";
import { drawChart, formatFigure, sideBySide } from "./chart.ts";
import { printFields } from "./table.ts";
import type { Terminal } from "./terminal.ts";

export type Figures = ReturnType<typeof readMetrics>;

const CHART = { width: 38, height: 6 };
const GAP = 4;

/** File for jobs that write their metrics only once, as one JSON object. */
const SUMMARY_FILE = "metrics.json";

/** Larger files of curves are left out, in bytes. They hold pictures. */
const MAX_FILE_BYTES = 256 * 2 ** 20;

/** Reads a job's metrics: from metrics.jsonl or metrics.json in its output, else from the files of its libraries, else from its log. */
export async function readFigures(outputPath: string): Promise<Figures> {
  const read = (name: string) => readFile(join(outputPath, name), "utf8").catch(() => "");
  const figures = readMetrics(await read(METRICS_FILE));
  if (figures.size > 0) return figures;
  const summary = readMetrics((await read(SUMMARY_FILE)).replaceAll("\n", " ").replace("{", '{"step": 0,'));
  if (summary.size > 0) return summary;
  const entries = await readdir(outputPath, { recursive: true, withFileTypes: true }).catch(() => []);
  const paths = entries
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
  const readSmall = async (path: string) =>
    (await stat(path)).size > MAX_FILE_BYTES ? new Uint8Array() : readFile(path);
  // The copy of a running task changes meanwhile.
  return findCurves(
    paths,
    (path) => readSmall(path).catch(() => new Uint8Array()),
    () => wholeLogIn(join(outputPath, "..")),
  );
}

/** Reads what the first worker wrote at all its providers, from a result folder. */
async function wholeLogIn(result: string): Promise<string> {
  const changes = await readdir(join(result, "earlier-logs")).catch(() => []);
  const earlier = changes
    .sort((one, other) => Number(one) - Number(other))
    .map((change) => join("earlier-logs", change, "worker-0"));
  const read = (path: string): Promise<string> => readFile(join(result, path), "utf8").catch(() => "");
  return (await Promise.all([...earlier, "log"].map(read))).join("\n");
}

/** Draws the first two metrics, usually loss and throughput, side by side in 80 columns. Prints the last value of the others. */
export function printFigures(out: Terminal, figures: Figures): void {
  if (figures.size === 0) return;
  const charts = [...figures].slice(0, 2).map(([title, points]) => drawChart(points, { title, ...CHART }));
  out.line();
  for (const line of sideBySide(charts, { width: CHART.width, gap: GAP })) out.line(line);
  const others = [...figures].slice(2);
  if (others.length === 0) return;
  out.line();
  printFields(
    out,
    others.map(([title, points]) => [title, formatFigure(points.at(-1)?.value ?? 0)]),
  );
}
