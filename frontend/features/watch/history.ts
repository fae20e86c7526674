import type { RunStatus, WorkerState } from "@dekuper/protocol";

/** Something that happened to a run's workers. */
export interface HistoryEvent {
  /** Unix time, seconds. */
  readonly time: number;
  /** The latest training step known at that time. */
  readonly step?: number | undefined;
  readonly words: string;
}

/** A run's events, and the last state that this browser has seen. */
export interface History {
  readonly attempt: number;
  readonly workers: readonly WorkerState[];
  readonly moments: readonly HistoryEvent[];
}

/** Adds newly lost workers and restarts to a run's history. */
export function updateHistory(
  before: History | undefined,
  { attempt, workers }: Pick<RunStatus, "attempt" | "workers">,
  at: Omit<HistoryEvent, "words">,
): History {
  const moments = [...(before?.moments ?? [])];
  for (const [rank, state] of workers.entries())
    if (state === "lost" && before?.workers[rank] !== "lost")
      moments.push({ ...at, words: `worker-${rank} was lost. Another one takes its place.` });
  if (attempt > Math.max(1, before?.attempt ?? attempt))
    moments.push({ ...at, words: `Attempt ${attempt} began: all workers start again.` });
  return { attempt, workers, moments };
}
