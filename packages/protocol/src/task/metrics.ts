import { type Curves, groupIntoCurves, parsePythonJson, reportRow } from "./curves/curves.ts";

export type { MetricPoint } from "./curves/curves.ts";

/** The file in /output to which a task writes its metrics, one JSON object per line, such as `{"step": 10, "loss": 1.25}`. */
export const METRICS_FILE = "metrics.jsonl";

/**
 * Parses a job's metrics. Returns a curve for each name except `step`, in order of appearance. If a job
 * writes a step again after a restart, the newer line counts. Other lines are ignored.
 */
export function readMetrics(text: string): Curves {
  return groupIntoCurves((onPoint) => {
    for (const line of text.split("\n")) reportRow(parsePythonJson(line), onPoint);
  });
}
