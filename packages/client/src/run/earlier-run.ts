/** Finds out what happened to the earlier runs of a resubmitted task, when no run of its name is active. */

import { KEPT_SECONDS } from "@dekuper/protocol";
import { wasOrdered } from "../lease/order/mining.ts";
import { endRuleOf } from "../model/ends.ts";
import type { PreparedTask } from "../task/task.ts";
import type { Account } from "./account.ts";
import { SECRET_RETENTION_SECONDS } from "./expiry.ts";
import { compareWork } from "./namesakes.ts";
import { hasClearSecrets } from "./older-formats/clear-secrets.ts";
import type { InternalOverview } from "./overview.ts";
import { requireStage, stopRequestOf } from "./record.ts";
import type { RecordSelector } from "./record-heads.ts";
import { belongsToProject, hasSavedWork, MAX_SEARCHED_RUNS } from "./saved-work.ts";
import { withoutPendingOrder } from "./steps/context.ts";
import { unassignSites } from "./steps/relocate.ts";
import { adoptTask } from "./stored-task.ts";
import type { RunOptions, Submission } from "./submission.ts";

/**
 * Lists the runs that admission depends on: all active runs, and the latest runs with each task's name. Only sweeps and
 * `resume` need the full history.
 */
export function listRelevantRuns(
  account: Account,
  entries: readonly { readonly submission: Submission; readonly task: PreparedTask }[],
  { resume }: RunOptions,
  isStrict: boolean,
): Promise<InternalOverview[]> {
  if (resume || entries.some(({ submission }) => submission.trial)) return account.list(isStrict);
  const choose: RecordSelector = (heads) =>
    entries.flatMap(({ submission, task }) => {
      const called = heads.filter(({ name, taskId }) => name === task.spec.name && taskId !== undefined);
      const own = called
        .filter((head) => belongsToProject(head, submission.origin))
        .slice(0, MAX_SEARCHED_RUNS);
      // `findResumableRun` looks no further than the last success.
      const success = own.findIndex(({ endKind }) => endKind === "succeeded");
      return [...called.slice(0, 1), ...(success < 0 ? own : own.slice(0, success + 1))];
    });
  return account.listRecent(choose, isStrict);
}

/** Waits until any first orders left pending by killed processes are mined or expire. Returns true if there were any. */
export async function settleOrphanedOrders(
  account: Account,
  runs: readonly InternalOverview[],
  signal?: AbortSignal,
): Promise<boolean> {
  const orphans = runs.filter(
    ({ record, tasks, supervisor }) => record?.pending?.kind === "first" && tasks.length === 0 && !supervisor,
  );
  for (const { id, pending } of orphans.flatMap(({ record }) => record ?? []))
    if (!(await wasOrdered(account.access().market, pending?.lease, signal)))
      await account.update(id, (now) =>
        now.pending?.lease.orderBefore === pending?.lease.orderBefore ? withoutPendingOrder(now) : now,
      );
  return orphans.length > 0;
}

/**
 * Returns the newest run with the task's name, if it ran the same task and is unfinished: either its result is
 * `undelivered`, or its provider was `lost` after it had saved some work.
 */
export async function unfinishedRun(
  account: Account,
  runs: readonly InternalOverview[],
  task: PreparedTask,
  signal?: AbortSignal,
): Promise<{ readonly run: InternalOverview; readonly is: "undelivered" | "lost" } | undefined> {
  // A host without `deliver` has no results to deliver, and keeps no persistent copies.
  if (account.host.files.deliver === undefined) return undefined;
  const run = runs.find(
    ({ record, tasks }) => tasks.length > 0 && record?.run !== undefined && record.name === task.spec.name,
  );
  const record = run?.record;
  if (run === undefined || record === undefined || stopRequestOf(record)) return undefined;
  const { end, isDelivered } = record;
  const isLost =
    end === undefined
      ? run.state !== "completed" && !run.supervisor
      : end.kind === "silent" || endRuleOf(end.kind).next === "replace";
  // A managed run's money has been refunded by now, so only `resume` can continue it.
  if (isLost && record.controller !== undefined) return undefined;
  const isGone = isResultGone(account, run);
  const isOwed = (end === undefined || (end.outcome !== undefined && !isDelivered)) && !isGone;
  if (
    !(isLost ? await hasSavedWork(account, record) : isOwed) ||
    (await compareWork(account, record, task, signal)) !== "same"
  )
    return undefined;
  return { run, is: isLost ? "lost" : "undelivered" };
}

/** Tells whether a run's result can no longer be downloaded. */
export const isResultGone = (account: Account, { endedAt, record }: InternalOverview): boolean =>
  account.now() > (endedAt ?? account.now()) + KEPT_SECONDS ||
  PERMANENT_DELIVERY_ERRORS.test(record?.retries.deliver?.error.code ?? "");

/** Delivery errors that a retry cannot fix. */
const PERMANENT_DELIVERY_ERRORS = /^(NOT_FOUND|BLOB_|RESULT_INVALID|WRONG_STATE)/;

/** Reopens the record of a lost run, so that its supervisor searches for providers. `task` restores its secrets. */
export async function reopenLostRun(
  account: Account,
  { record, leases }: InternalOverview,
  task: PreparedTask,
): Promise<void> {
  const { id, consumer } = requireStage("launched", record);
  const opened = { end: undefined, isClosed: undefined, isDelivered: undefined, retries: {} };
  const revived = await adoptTask(account, await account.update(id, (now) => ({ ...now, ...opened })), task);
  const { run } = requireStage("launched", revived);
  const own = run.leases;
  const lost = own.filter((_, site) => leases[site]?.state !== "completed");
  const context = { account, access: account.access(consumer), update: account.update.bind(account, id) };
  await unassignSites(context, run, lost.length > 0 ? lost : own, { kind: "lost", isNews: true });
}

/** Deletes the secrets and inputs of runs that ended unsupervised, or that an earlier release closed. */
export async function cleanUpEndedRuns(account: Account, runs: readonly InternalOverview[]): Promise<void> {
  for (const { record, phase, supervisor, endedAt = account.now() } of runs) {
    if (record?.run === undefined || phase !== "ended" || supervisor !== undefined) continue;
    const isDue = record.isClosed
      ? hasClearSecrets(record)
      : account.now() > endedAt + SECRET_RETENTION_SECONDS;
    if (!isDue) continue;
    await account.update(record.id, (now) => ({
      ...now,
      isClosed: true,
      end: now.end ?? { kind: "unknown", words: "", at: endedAt },
    }));
    if (record.trial === undefined)
      await account.host.files.dropInputs(record.task?.inputs ?? record.run.taskId);
    else await account.groups.releaseInputs(record);
  }
  await account.groups.releaseFinished(runs.map(({ record }) => record));
}
