import type { OrderedLease, Run } from "../model/run.ts";
import type { RunSummary } from "./runs.ts";

type Timed = Pick<OrderedLease, "index" | "duration">;

/** Returns when a run started. If it reuses a kept machine, the lease's earlier time and extensions do not count. */
function startOf({ rerun }: Pick<Run, "rerun">, order: RunSummary) {
  return rerun?.taskId === order.taskId ? rerun : { at: order.orderedAt, extendedSeconds: 0 };
}

/** Returns the seconds that extensions have added to a run on one lease. `order` is the order that created the lease. */
export function extensionOf(
  run: Pick<Run, "rerun">,
  { index }: Pick<Timed, "index">,
  order: RunSummary,
): number {
  return (order.leases[index]?.extendedSeconds ?? 0) - startOf(run, order).extendedSeconds;
}

/** Returns the time limit of the run's command on a lease, in seconds and including extensions. */
export const timeOf = (run: Pick<Run, "rerun">, lease: Timed, order: RunSummary): number =>
  lease.duration + extensionOf(run, lease, order);

/** Returns the Unix time at which the run's command reaches its time limit on a lease. */
export const limitOf = (run: Pick<Run, "rerun">, lease: Timed, order: RunSummary): number =>
  startOf(run, order).at + timeOf(run, lease, order);
