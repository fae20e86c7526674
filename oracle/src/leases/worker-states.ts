import type { WorkerState } from "@dekuper/protocol";
import type { LeaseObservation } from "../cluster/driver.ts";

/** Exit codes after SIGTERM or SIGKILL, which usually mean that another worker failed first. */
const SIGNAL_EXIT_CODES: readonly number[] = [128 + 9, 128 + 15];

/** Returns each worker's state as it is reported to the consumer, by rank. A worker that has no pod yet is `pending`. */
export function workerStatesOf(
  seen: Pick<LeaseObservation, "workers" | "end" | "isPreempted"> | undefined,
  workers: number,
  isInterruptible = false,
): readonly WorkerState[] {
  const states: WorkerState[] = Array.from({ length: workers }, () => "pending");
  const isLeaving = isInterruptible && seen?.isPreempted; // no new pod will take the place of an evicted one
  for (const { rank, state, exitCode = 0, isEvicted } of seen?.workers ?? []) {
    const hasDecided = seen?.end?.rank === rank || !SIGNAL_EXIT_CODES.includes(exitCode);
    if (rank >= workers) continue;
    if (isEvicted && !isLeaving && (state === "running" || seen?.end?.isEvicted)) states[rank] = "lost";
    else
      states[rank] =
        !seen?.end?.isEvicted && state === "ended" && exitCode !== 0 && hasDecided ? "failed" : state;
  }
  return states;
}
