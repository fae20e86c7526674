/**
 * Divides a lease's cost among the jobs that it runs in turn. Each pays from the end of the one before until its own end, and
 * the last until the lease's. All use the contract's rounding, so their costs add up to the lease's exactly.
 */

import { worth } from "@dekuper/protocol";
import type { KnownRun } from "../model/run.ts";
import { costSoFarOf, maxOrderCostOf, type RunSummary, summarizeLeases } from "./runs.ts";

/** Returns the cost of these orders up to a Unix time. */
export function costUntil(tasks: readonly RunSummary[], time: number): bigint {
  return tasks
    .flatMap(({ orderedAt, leases }) =>
      leases.map(({ ratePerHour, endedAt = time }) =>
        worth(ratePerHour, orderedAt, Math.max(orderedAt, Math.min(time, endedAt))),
      ),
    )
    .reduce((sum, cost) => sum + cost, 0n);
}

/** Returns what a run's orders had cost for earlier jobs when it began. Its budget does not cover that. */
export function costBeforeJob({ rerun }: Pick<KnownRun, "rerun">, orders: readonly RunSummary[]): bigint {
  const shared = orders.filter(({ taskId }) => taskId === rerun?.taskId);
  return rerun?.job === undefined ? 0n : costUntil(shared, rerun.at);
}

/** A job's part of one of its orders. `summary` looks as if the job had had the order to itself. */
export interface OrderShare {
  readonly summary: RunSummary;
  readonly cost: bigint;
  readonly atMost: bigint;
}

/** Returns a run's part of one of its orders. `until` is the Unix time from which another job pays for it, if one does. */
export function shareOfOrder(
  order: RunSummary,
  run: Pick<KnownRun, "rerun">,
  until: number | undefined,
  now: number,
): OrderShare {
  const { job, at = order.orderedAt } = (run.rerun?.taskId === order.taskId && run.rerun) || {};
  const before = costBeforeJob(run, [order]);
  const limit = until === undefined ? undefined : costUntil([order], until);
  const ownPart = (amount: bigint): bigint => {
    const total = limit !== undefined && limit < amount ? limit : amount;
    return total > before ? total - before : 0n;
  };
  const amounts = { cost: ownPart(costSoFarOf(order, now)), atMost: ownPart(maxOrderCostOf(order)) };
  if (job === undefined && until === undefined) return { ...amounts, summary: order };
  const ended = until !== undefined && {
    state: "completed" as const,
    endedAt: until,
    locked: undefined,
    fundedUntil: undefined,
  };
  const leases = order.leases.map((lease) => ({
    ...lease,
    ...(job && { job }),
    ...ended,
    paid: ownPart(lease.paid),
  }));
  return {
    ...amounts,
    summary: { ...order, ...summarizeLeases(leases), orderedAt: job ? at : order.orderedAt },
  };
}
