import type { OrderedLease, Run } from "../model/run.ts";
import type { RunSummary } from "./runs.ts";

type Timed = Pick<OrderedLease, "index" | "duration">;

/** On a kept machine, the time and the extensions before a run's own start do not count. */
function startOf({ rerun }: Pick<Run, "rerun">, order: RunSummary) {
  return rerun?.taskId === order.taskId ? rerun : { at: order.orderedAt, extendedSeconds: 0 };
}

/** Returns the seconds that extensions have added to a run at one lease. `order`: that of the lease. */
export function extensionOf(
  run: Pick<Run, "rerun">,
  { index }: Pick<Timed, "index">,
  order: RunSummary,
): number {
  return (order.leases[index]?.extendedSeconds ?? 0) - startOf(run, order).extendedSeconds;
}

/** Returns the seconds that a lease gives the run's command, with extensions. */
export const timeOf = (run: Pick<Run, "rerun">, lease: Timed, order: RunSummary): number =>
  lease.duration + extensionOf(run, lease, order);

/** Returns the Unix time at which the run's command reaches its time limit at a lease. */
export const limitOf = (run: Pick<Run, "rerun">, lease: Timed, order: RunSummary): number =>
  startOf(run, order).at + timeOf(run, lease, order);
