import type { OrderedLease, Run } from "../model/run.ts";
import type { RunSummary } from "./runs.ts";

type LeaseDuration = Pick<OrderedLease, "index" | "duration">;

/** Returns when a run started. If it reuses a kept machine, the lease's earlier time and extensions do not count. */
function runStartOf({ rerun }: Pick<Run, "rerun">, order: RunSummary) {
  return rerun?.taskId === order.taskId ? rerun : { at: order.orderedAt, extendedSeconds: 0 };
}

/** Returns the seconds that extensions have added to a run on one lease. `order` is the order that created the lease. */
export function leaseExtensionSecondsOf(
  run: Pick<Run, "rerun">,
  { index }: Pick<LeaseDuration, "index">,
  order: RunSummary,
): number {
  return (order.leases[index]?.extendedSeconds ?? 0) - runStartOf(run, order).extendedSeconds;
}

/** Returns the time limit of the run's command on a lease, in seconds and including extensions. */
export const allowedSecondsOf = (run: Pick<Run, "rerun">, lease: LeaseDuration, order: RunSummary): number =>
  lease.duration + leaseExtensionSecondsOf(run, lease, order);

/** Returns the Unix time at which the run's command reaches its time limit on a lease. */
export const commandDeadlineOf = (run: Pick<Run, "rerun">, lease: LeaseDuration, order: RunSummary): number =>
  runStartOf(run, order).at + allowedSecondsOf(run, lease, order);
