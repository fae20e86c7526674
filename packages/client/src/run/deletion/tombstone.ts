/**
 * What this machine keeps of a deleted run. Its orders stay on the chain, so without a record they would come back as
 * another machine's run, and the runs that shared its machine would inherit its cost. A *tombstone* is therefore a closed
 * record with what the chain shows, the leases whose providers have yet to confirm the deletion, the project in which its
 * name has meant it, and what other runs need of it: see `legacy.ts`.
 */

import { DekuperError, jobRefOf } from "@dekuper/protocol";
import type { RunSummary } from "../../chain/runs.ts";
import type { EndKind } from "../../model/ends.ts";
import { leaseKey, type NodeLeaseRef } from "../../model/run.ts";
import { newRecord } from "../phase.ts";
import {
  type Deletion,
  type LeaseToDelete,
  ordersIn,
  type RecordHead,
  type RunRecord,
  runOf,
} from "../record.ts";

/**
 * Returns a run's leases at all its providers. Only its `orders` on the chain have those of a move that was called off.
 * `heads` must include the other runs of its kept machine.
 */
export function leasesToDelete(
  record: RunRecord,
  orders: readonly Pick<RunSummary, "leases">[],
  heads: readonly RecordHead[],
): LeaseToDelete[] {
  const { run, foreign, consumer, round = 1 } = record;
  const recorded = run ? [...(run.former ?? []), ...run.leases] : (foreign?.leases ?? []);
  const all = [...orders.flatMap(({ leases }) => leases), ...recorded];
  const leases: (NodeLeaseRef & { readonly provider?: string })[] = [
    ...new Map(all.map((lease) => [leaseKey(lease), lease])).values(),
  ];
  const reused = run?.rerun?.taskId;
  const reruns = heads.filter(
    (head) => head.taskId === run?.taskId && head.rerun?.taskId === reused && (head.round ?? 1) <= round,
  );
  // A kept machine's earlier orders are those of the runs before this one.
  const earlier = run && reused ? run.orders.slice(0, run.orders.indexOf(reused)) : [];
  return leases
    .filter(({ taskId }) => !earlier.includes(taskId))
    .map(({ node, taskId, index, job, provider }) => ({
      ...{ node, taskId, index, consumer, provider },
      round: job ?? (run && (taskId === reused ? reruns.length + 1 : 1)),
    }));
}

function volumeLeaseOf({ run }: RunRecord): Pick<Deletion, "volumeLease"> {
  const [lease] = run?.leases ?? [];
  if (!lease?.volumes?.named.length) return {};
  const { taskId, index, node, provider, orderBefore, volumes } = lease;
  return { volumeLease: { taskId, index, node, provider, orderBefore, volumes } };
}

/** `endKind` counts only if the record has no end. */
export function tombstoneOf(record: RunRecord, deletion: Deletion, endKind: EndKind = "unknown"): RunRecord {
  const { id, consumer, parent, controller, name, createdAt, reuses, end, wishes } = record;
  const run = runOf(record);
  const { kind = endKind, at = deletion.at } = end ?? {};
  const { project, root, startedIn, repository, derivedName } = record.origin;
  const origin = { project, root, startedIn, repository, derivedName };
  return newRecord({
    ...{ id, consumer, parent, controller, name, createdAt, reuses },
    deletion: { ...deletion, origin, ...volumeLeaseOf(record) },
    round: record.round ?? (run?.spec?.keep === undefined ? undefined : 1),
    foreign: run && {
      taskId: run.taskId,
      leases: run.leases.map((lease) => ({ ...jobRefOf(lease), node: lease.node })),
      later: ordersIn(record).filter((order) => order !== run.taskId),
      rerun: run.rerun,
      handOver: run.handOver,
    },
    wishes: wishes.filter((request) => request.kind === "stop" && request.refusal === undefined),
    end: { kind, words: "", at },
    isClosed: true,
  });
}

/** Shortens a run's id, preserving the suffix that numbers the runs of a kept machine. */
export const shortIdOf = (id: string): string => id.slice(0, 10) + id.slice(66);

export function deletedRunError(name: string, { runId, at }: Deletion): DekuperError {
  const day = new Date(at * 1000).toISOString().slice(0, 10);
  return new DekuperError("NOT_FOUND", `${name} (${shortIdOf(runId)}) was deleted on ${day}.`, {
    details: { run: runId, isDeleted: true },
    hint: "Only its result folder and its payments remain.",
  });
}
