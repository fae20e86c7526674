import type { Hex } from "viem";
import { runName, type SpendingKey } from "../account/keys.ts";
import type { Market } from "../chain/market.ts";
import { type RunSummary, totalOf } from "../chain/runs.ts";
import type { RunStore } from "./run.ts";
import { readableRuns } from "./run-record.ts";

/** A run with its decrypted name. */
export interface NamedRun extends RunSummary {
  readonly name: string;
}

/**
 * Returns the runs of a key's account, newest first. If a provider was replaced, `runs` knows which tasks were ordered
 * for the same run: it then has its last providers, and all payments count.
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
  const recordOf = (taskId: Hex) => own.find(({ orders }) => orders.includes(taskId));
  const groups = Map.groupBy(tasks.toReversed(), ({ taskId }) => recordOf(taskId)?.taskId ?? taskId);
  return [...groups].reverse().flatMap(([taskId, same]) => {
    const [first] = same;
    if (first === undefined) return [];
    const name = runName(key, first.order);
    const leases = (recordOf(taskId)?.leases ?? []).flatMap(
      (lease) => same.find((task) => task.taskId === lease.taskId)?.leases[lease.index] ?? [],
    );
    if (same.length === 1 || leases.length === 0) return { ...first, name };
    return { ...first, ...totalOf(leases), paid: same.reduce((sum, { paid }) => sum + paid, 0n), name };
  });
}
