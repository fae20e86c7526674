/**
 * Tells from the records which job has followed which on a machine. A job's record names its place before its node hears of
 * it, so the records decide who pays and who may stop the lease, whatever the node says.
 */

import type { RecordStore } from "../host.ts";
import { type RunRecord, runOf } from "../record.ts";
import { loadSelectedRecords } from "../record-heads.ts";

/** Tells whether a run has ended, and has yet to learn whether another job takes its machine. */
export function isHoldingMachine(record: RunRecord): boolean {
  const { handOver } = runOf(record) ?? {};
  return handOver !== undefined && handOver.isTaken !== true;
}

/** Names a run's place on its current lease. */
export function jobKeyOf(record: RunRecord): string {
  const [lease] = runOf(record)?.leases ?? [];
  return `${lease?.taskId} ${lease?.job ?? 1}`;
}

/** Returns the `jobKeyOf` the run whose machine this one has taken. */
export function predecessorKeyOf(record: RunRecord): string | undefined {
  const { rerun } = runOf(record) ?? {};
  return rerun?.job === undefined ? undefined : `${rerun.taskId} ${rerun.job - 1}`;
}

/** Finds the job that has taken a run's machine, or is about to. It reads the records of all jobs on that lease. */
export async function findNextJob(store: RecordStore, record: RunRecord): Promise<RunRecord | undefined> {
  const order = record.run?.leases[0]?.taskId;
  const jobs = await loadSelectedRecords(store, false, (heads) =>
    heads.filter(({ orders }) => order !== undefined && orders?.includes(order)),
  );
  return jobs.find((other) => predecessorKeyOf(other) === jobKeyOf(record));
}
