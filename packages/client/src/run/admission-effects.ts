/** What an admission does to existing runs once the user has agreed: it stops those that are replaced, and follows others. */

import { formatProviderNames } from "../model/run.ts";
import type { PreparedTask } from "../task/task.ts";
import type { Account } from "./account.ts";
import type { AdmissionDecision } from "./decision.ts";
import { reopenLostRun } from "./earlier-run.ts";
import type { LoadedSubmission } from "./groups/match-trials.ts";
import { MIN_BULK_STOP, stopMany } from "./groups/stop-many.ts";
import type { SweepPlan } from "./groups/sweep-plan.ts";
import type { InternalOverview } from "./overview.ts";
import { otherProjectOf } from "./projects.ts";
import { ensureRecord, RunHandle } from "./run-handle.ts";
import { untilClosed } from "./starting-point.ts";
import { adoptTask } from "./stored-task.ts";
import { type RunOptions, reportActivity, reportMessage, type Submission, shortIdOf } from "./submission.ts";

export async function requireFolder(
  account: Account,
  { to }: Submission,
  task: Pick<PreparedTask, "spec"> | undefined,
): Promise<void> {
  if (to !== undefined) await account.host.files.requireFree?.(to, task?.spec.salt);
}

/** Stops the runs that new ones replace, and waits until their output is saved. */
export async function stopReplaced(
  account: Account,
  runs: readonly InternalOverview[],
  options: RunOptions,
): Promise<void> {
  if (runs.length === 0) return;
  const named = runs.length < MIN_BULK_STOP ? runs.map(shortIdOf).join(", ") : `${runs.length} runs`;
  await reportActivity(options, `ending ${named} and saving the output`);
  const { by, signal } = options;
  const stop = async (run: InternalOverview): Promise<void> =>
    (await RunHandle.of(account, run, { by, signal })).stop({ reason: "replaced" });
  const cancelled = new Set(
    await stopMany(account, runs, { reason: "replaced", by: by ?? "program" }, async (some) => {
      await Promise.all(some.map(stop));
    }),
  );
  if (cancelled.size > 0) await reportMessage(options, `Cancelled ${cancelled.size} waiting runs.`, true);
  for (const run of runs.filter((one) => !cancelled.has(one))) {
    const id = shortIdOf(run);
    const fetching = run.tasks.length > 0 ? ` \`dekuper fetch ${id}\` brings its output.` : "";
    await reportMessage(
      options,
      run.phase === "warm" ? `Released the machine of run ${id}.` : `Stopped run ${id}.${fetching}`,
      true,
    );
    if (options.resume) await untilClosed(account, run, signal);
  }
}

export async function followExistingRun(
  account: Account,
  { submission, task }: LoadedSubmission,
  decision: AdmissionDecision & { follows: InternalOverview },
  options: RunOptions,
  sweep: SweepPlan | undefined,
): Promise<RunHandle> {
  const { follows: run, isSame, isLost, isDone } = decision;
  let record = await ensureRecord(account, run);
  const { to } = submission;
  if (isLost) {
    await options.confirmRevival?.(run);
    await reopenLostRun(account, run, task);
  } else if (isSame && record.task === undefined && !record.isClosed && !record.controller)
    record = await adoptTask(account, record, task);
  if (to !== undefined && to !== record.folder && run.supervisor === undefined && !isDone)
    await account.update(record.id, (now) => ({ ...now, folder: to }));
  const where = record.run ? ` at ${formatProviderNames(record.run)}` : "";
  const other = otherProjectOf(record, submission.origin);
  const which = `run ${shortIdOf(run)}${other ? ` of the project ${other}` : ""}`;
  const words = run.supervisor
    ? `Following ${which} beside ${run.supervisor.isController ? "its controller" : "another process"}.`
    : `Reattaching to ${which}${where}.`;
  if (!submission.trial) await reportMessage(options, `${words} --new starts another.`);
  return new RunHandle(account, record.id, options, {
    isNew: false,
    isDone,
    task: isSame ? task : undefined,
    to,
    sweep,
  });
}
