import type { Hex } from "viem";
import { runName, type SpendingKey } from "../model/keys.ts";
import type { RunRef, RunStore } from "../model/run.ts";
import { readableRuns } from "../model/stored-run.ts";
import type { Market } from "./market.ts";
import { type RunSummary, summarizeLeases } from "./runs.ts";

/** A run with its decrypted name. */
export interface NamedRun extends RunSummary {
  readonly name: string;
}

/**
 * Returns the runs of a key's account, newest first. Replacing a provider creates another order on the chain. If the run
 * store `runs` is given, such orders are merged into one run, with its latest providers and the sum of all payments.
 */
export async function listRuns(from: {
  readonly market: Pick<Market, "runs">;
  readonly key: SpendingKey;
  readonly runs?: Pick<RunStore, "all"> | undefined;
}): Promise<NamedRun[]> {
  const { market, key, runs } = from;
  const [tasks, own] = await Promise.all([
    market.runs(key.account.address),
    runs === undefined ? [] : readableRuns(runs),
  ]);
  const recordOf = (taskId: Hex) =>
    own.find(({ orders, rerun }) => orders.includes(taskId) && !(rerun?.job && rerun.taskId === taskId));
  const groups = Map.groupBy(tasks.toReversed(), ({ taskId }) => recordOf(taskId)?.taskId ?? taskId);
  return [...groups].reverse().map(([taskId, same]) => {
    const run = mergeOrders(same as [RunSummary], recordOf(taskId));
    return { ...run, name: runName(key, run.order) };
  });
}

/** Merges a run's orders, given oldest first, into one summary with the leases in `record` and the sum of all payments. */
export function mergeOrders(
  orders: readonly [RunSummary, ...RunSummary[]],
  record: RunRef | undefined,
): RunSummary {
  const [first] = orders;
  const leases = (record?.leases ?? []).flatMap(
    (lease) => orders.find((task) => task.taskId === lease.taskId)?.leases[lease.index] ?? [],
  );
  if (orders.length === 1 || leases.length === 0) return first;
  return { ...first, ...summarizeLeases(leases), paid: orders.reduce((sum, { paid }) => sum + paid, 0n) };
}
