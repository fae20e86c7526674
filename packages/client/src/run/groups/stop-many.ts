/** Stops thousands of waiting trials in seconds. A stop of its own for each would take minutes, in which others would launch. */

import type { EndReason } from "@dekuper/protocol";
import { END_RULES } from "../../model/ends.ts";
import type { Account } from "../account.ts";
import { withPossibleOrders } from "../managed/catch-up.ts";
import { hasRemoteController } from "../managed/control.ts";
import type { InternalOverview } from "../overview.ts";
import { isUntouched, type RunRecord, runOf, type StopRequest, stopRequestOf } from "../record.ts";

/** With fewer waiting trials than this, each is stopped like any run. */
export const MIN_BULK_STOP = 32;

/** Ends a run that no supervisor has worked on, and that is asked to stop, in one change. Any other is returned as it is. */
export function cancelledIfStopped(record: RunRecord, at: number): RunRecord {
  if (!isUntouched(record) || !stopRequestOf(record) || hasRemoteController(record)) return record;
  return {
    ...record,
    // The setup is most of a record's size.
    task: record.task && { ...record.task, spec: { ...record.task.spec, setup: undefined } },
    wishes: record.wishes.map((request) => ({ ...request, settledAt: at })),
    end: { kind: "cancelled", words: END_RULES.cancelled.words ?? "", at },
    isClosed: true,
  };
}

/**
 * Stops `runs`, and returns those that were cancelled without a call of `stopEach`. One write per group keeps all its
 * untouched members from ever ordering, so an interruption leaves them to their supervisor.
 */
export async function stopMany<Run extends InternalOverview>(
  account: Account,
  runs: readonly Run[],
  why: EndReason,
  stopEach: (runs: readonly Run[]) => Promise<void>,
): Promise<Run[]> {
  const waiting = runs.filter(({ record }) => record !== undefined && isUntouched(record));
  const bulk = new Set<Run>();
  // A controller's report may settle it, so it needs no stop of its own on this machine.
  const request: StopRequest = { id: crypto.randomUUID(), kind: "stop", why, now: false, isRelayed: true };
  const withStop = (record: RunRecord): RunRecord =>
    stopRequestOf(record) ? record : { ...record, wishes: [...record.wishes, request] };
  for (const [id, own] of Map.groupBy(waiting, ({ record }) => record?.trial?.sweepId)) {
    if (own.length < MIN_BULK_STOP) continue;
    const all = (await account.recent()).filter((one) => isUntouched(one) && one.trial?.sweepId === id);
    const ids = new Set(own.map(({ record }) => record?.id));
    if (all.every((one) => ids.has(one.id))) await account.groups.updateUntouched(all, withStop);
    // One of them takes the whole way, which ends the group's controller.
    for (const run of own.slice(1)) bulk.add(run);
  }
  await stopEach(runs.filter((run) => !bulk.has(run)));
  const [cancelled, rest]: [Run[], Run[]] = [[], []];
  // A controller that never heard of the stop may have ordered for a member.
  const managed = [...bulk].flatMap(({ record }) => (record?.controller ? record : []));
  const ordered = new Set<RunRecord | undefined>();
  for (const own of Map.groupBy(managed, ({ consumer }) => consumer).values())
    for (const record of await withPossibleOrders(account, own)) ordered.add(record);
  for (const run of bulk) {
    const record = await account.update((run.record as RunRecord).id, (now) =>
      isUntouched(now) && !ordered.has(run.record) ? cancelledIfStopped(withStop(now), account.now()) : now,
    );
    (record.end !== undefined && runOf(record) === undefined ? cancelled : rest).push(run);
  }
  if (rest.length > 0) await stopEach(rest);
  if (bulk.size > 0) await account.groups.releaseFinished();
  return cancelled;
}
