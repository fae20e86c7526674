import type { WorkerState } from "@dekuper/protocol";
import type { Tone } from "../../ui/notice.tsx";

/** The label and badge colour for each worker state. */
export const WORKER_STATE_LABELS: Readonly<
  Record<WorkerState, { readonly word: string; readonly tone: Tone }>
> = {
  pending: { word: "Starting", tone: "info" },
  waiting: { word: "Ready", tone: "info" },
  running: { word: "Running", tone: "good" },
  ended: { word: "Ended", tone: "neutral" },
  failed: { word: "Failed", tone: "bad" },
  lost: { word: "Lost", tone: "bad" },
  unknown: { word: "Unknown", tone: "neutral" },
};

/** Summarizes how many workers are in each state, such as `7 running, 1 lost`. */
export function describeWorkerCounts(workers: readonly WorkerState[]): string {
  const counts = new Map<string, number>();
  for (const state of workers) {
    const word = WORKER_STATE_LABELS[state].word.toLowerCase();
    counts.set(word, (counts.get(word) ?? 0) + 1);
  }
  return [...counts].map(([word, count]) => `${count} ${word}`).join(", ");
}
