/** What has become of a task that is submitted again, if no run of its name is active. */

import { KEPT_SECONDS } from "@dekuper/protocol";
import { wasOrdered } from "../lease/order/mining.ts";
import { ruleOf } from "../model/ends.ts";
import type { PreparedTask } from "../task/task.ts";
import type { Account } from "./account.ts";
import { workOf } from "./namesakes.ts";
import type { RunOverview } from "./overview.ts";
import { requireAt, stopOf } from "./record.ts";
import { type Choose, hasFormerSecrets } from "./record-heads.ts";
import { hasSavedWork, isOfProject, MAX_RUNS } from "./saved-work.ts";
import { withoutOrder } from "./steps/context.ts";
import { unassignSites } from "./steps/relocate.ts";
import { adoptTask } from "./stored-task.ts";
import type { RunOptions, Submission } from "./submission.ts";

/**
 * Lists the runs on which the admission of tasks depends: the active ones, and the last ones of a task's name. Only sweeps and
 * `resume` look further back.
 */
export function runsFor(
  account: Account,
  entries: readonly { readonly submission: Submission; readonly task: PreparedTask }[],
  { resume }: RunOptions,
  isStrict: boolean,
): Promise<RunOverview[]> {
  if (resume || entries.some(({ submission }) => submission.trial)) return account.list(isStrict);
  const choose: Choose = (heads) =>
    entries.flatMap(({ submission, task }) => {
      const called = heads.filter(({ name, taskId }) => name === task.spec.name && taskId !== undefined);
      const own = called.filter((head) => isOfProject(head, submission.origin)).slice(0, MAX_RUNS);
      // `unusedWork` looks no further than the last success.
      const success = own.findIndex(({ hasSucceeded }) => hasSucceeded);
      return [...called.slice(0, 1), ...(success < 0 ? own : own.slice(0, success + 1))];
    });
  return account.listRecent(choose, isStrict);
}

/** Waits until the first orders that killed processes may have sent are mined or have expired. Returns true if there were any. */
export async function settleOrphans(
  account: Account,
  runs: readonly RunOverview[],
  signal?: AbortSignal,
): Promise<boolean> {
  const orphans = runs.filter(
    ({ record, tasks, supervisor }) => record?.pending?.kind === "first" && tasks.length === 0 && !supervisor,
  );
  for (const { id, pending } of orphans.flatMap(({ record }) => record ?? []))
    if (!(await wasOrdered(account.access().market, pending?.lease, signal)))
      await account.update(id, (now) =>
        now.pending?.lease.orderBefore === pending?.lease.orderBefore ? withoutOrder(now) : now,
      );
  return orphans.length > 0;
}

/**
 * Looks at the newest run of a task's name, and returns it if it did the same work and is not over: its result is `undelivered`,
 * or its provider was `lost` and it has saved something.
 */
export async function unfinishedRun(
  account: Account,
  runs: readonly RunOverview[],
  task: PreparedTask,
  signal?: AbortSignal,
): Promise<{ readonly run: RunOverview; readonly is: "undelivered" | "lost" } | undefined> {
  // Such a host owes no result, and has no lasting copies.
  if (account.host.files.deliver === undefined) return undefined;
  const run = runs.find(
    ({ record, tasks }) => tasks.length > 0 && record?.run !== undefined && record.name === task.spec.name,
  );
  const record = run?.record;
  if (run === undefined || record === undefined || stopOf(record)) return undefined;
  const { end, isDelivered, retries } = record;
  const isLost =
    end === undefined
      ? run.state !== "completed" && !run.supervisor
      : end.kind === "silent" || ruleOf(end.kind).next === "replace";
  // The money of a managed run has gone back, so only `resume` goes on with it.
  if (isLost && record.controller !== undefined) return undefined;
  const isGone =
    account.now() > (run.endedAt ?? account.now()) + KEPT_SECONDS ||
    OF_PROVIDER.test(retries.deliver?.error.code ?? "");
  const isOwed = (end === undefined || (end.outcome !== undefined && !isDelivered)) && !isGone;
  if (
    !(isLost ? await hasSavedWork(account, record) : isOwed) ||
    (await workOf(account, record, task, signal)) !== "same"
  )
    return undefined;
  return { run, is: isLost ? "lost" : "undelivered" };
}

/** Errors of a delivery that no further try mends. */
const OF_PROVIDER = /^(NOT_FOUND|BLOB_|RESULT_INVALID|WRONG_STATE)/;

/** Opens the record of a lost run again, so that its supervisor searches for providers. `task` brings the secrets back. */
export async function revive(
  account: Account,
  { record, leases }: RunOverview,
  task: PreparedTask,
): Promise<void> {
  const { id, consumer } = requireAt("launched", record);
  const opened = { end: undefined, isClosed: undefined, isDelivered: undefined, retries: {} };
  const revived = await adoptTask(account, await account.update(id, (now) => ({ ...now, ...opened })), task);
  const { run } = requireAt("launched", revived);
  const own = run.leases;
  const lost = own.filter((_, site) => leases[site]?.state !== "completed");
  const context = { account, access: account.access(consumer), update: account.update.bind(account, id) };
  await unassignSites(context, run, lost.length > 0 ? lost : own, { kind: "lost", isNews: true });
}

/** Deletes the secrets and inputs of runs that ended while nobody supervised them, and of those that earlier releases have closed. */
export async function tidy(account: Account, runs: readonly RunOverview[]): Promise<void> {
  for (const { record, phase, supervisor, endedAt = account.now() } of runs) {
    if (record?.run === undefined || phase !== "ended" || supervisor !== undefined) continue;
    const isDue = record.isClosed ? hasFormerSecrets(record) : account.now() > endedAt + KEPT_SECONDS;
    if (!isDue) continue;
    await account.update(record.id, (now) => ({
      ...now,
      isClosed: true,
      end: now.end ?? { kind: "unknown", words: "", at: endedAt },
    }));
    if (record.trial === undefined)
      await account.host.files.dropInputs(record.task?.inputs ?? record.run.taskId);
  }
}
