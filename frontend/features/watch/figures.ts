import { type MemorySink, memorySink } from "@dekuper/client";
import { METRICS_FILE, readMetrics } from "@dekuper/protocol";

export type Figures = ReturnType<typeof readMetrics>;
export const NO_FIGURES: Figures = new Map();

/** Takes only `metrics.jsonl` of worker 0: a browser has no room for all that a running job writes. */
export function figuresSink(): MemorySink {
  const sink = memorySink();
  return { ...sink, has: async (file) => file.path !== `output/${METRICS_FILE}` || sink.has(file) };
}

/** The figures among files of /output. */
export function figuresIn(files: ReadonlyMap<string, Uint8Array>): Figures {
  const bytes = files.get(METRICS_FILE);
  return bytes === undefined ? NO_FIGURES : readMetrics(new TextDecoder().decode(bytes));
}
