/** What an admission does once the user has agreed: it stops replaced runs, follows existing ones, and records new ones. */

import { taskIdOf } from "@dekuper/protocol";
import type { Hex } from "viem";
import { formatProviderNames } from "../model/run.ts";
import type { PreparedTask } from "../task/task.ts";
import { maskTrialValues } from "../task/trials.ts";
import { addressOf } from "../transport/signer.ts";
import type { Account } from "./account.ts";
import { agreedBudgetOf } from "./budget.ts";
import type { InitialConsent } from "./consent/at-admission.ts";
import type { AdmissionDecision } from "./decision.ts";
import { reopenLostRun } from "./earlier-run.ts";
import type { LoadedSubmission } from "./groups/match-trials.ts";
import type { SweepPlan } from "./groups/sweep-plan.ts";
import { copyInputsOrReport } from "./input-copy.ts";
import { type InternalOverview, recordIn } from "./overview.ts";
import { newRecord } from "./phase.ts";
import { otherProjectOf } from "./projects.ts";
import type { Proposal } from "./proposal.ts";
import type { RunRecord } from "./record.ts";
import { ensureRecord, RunHandle } from "./run-handle.ts";
import { type StartingPoint, untilClosed } from "./starting-point.ts";
import { adoptTask, storedTaskOf } from "./stored-task.ts";
import { type RunOptions, reportActivity, reportMessage, type Submission, shortIdOf } from "./submission.ts";

/** How long a new run waits for a provider to become free after the run that it replaces has ended. */
const REPLACED_RUN_WAIT_SECONDS = 300;

export const mayWait = (
  { trial, replica }: Pick<Submission, "trial" | "replica">,
  { inheritance }: PreparedTask,
  { wait, managed }: RunOptions,
): boolean =>
  wait === true ||
  managed === true ||
  (trial !== undefined && !replica?.isRequired) ||
  inheritance?.isPending === true;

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
  await reportActivity(options, `ending ${runs.map(shortIdOf).join(", ")} and saving the output`);
  const { by, signal } = options;
  await Promise.all(
    runs.map(async (run) => (await RunHandle.of(account, run, { by, signal })).stop({ reason: "replaced" })),
  );
  for (const run of runs) {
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

export async function recordNewRun(
  account: Account,
  { origin, to, trial, replica }: Submission,
  { access, task, resumes, managed }: StartingPoint & { readonly managed?: Partial<RunRecord> },
  proposal: Proposal,
  how: {
    readonly isAdded?: boolean;
    readonly consent: InitialConsent | undefined;
    readonly shared?: { readonly sweepId: string; inputs: Hex | undefined } | undefined;
    readonly sweep?: SweepPlan | undefined;
  },
  options: RunOptions,
): Promise<RunHandle> {
  const { clock, files } = account.host;
  const { shared, isAdded } = how;
  const { warm, stopped, price, isWaiting } = proposal;
  const id = taskIdOf(access.market.network.deployment, addressOf(access), task.order);
  const inputs = shared?.inputs ?? id;
  const waits = !warm && (isWaiting || mayWait({ trial, replica }, task, options));
  const record = await account.create(
    newRecord({
      id,
      consumer: addressOf(access),
      name: task.spec.name,
      createdAt: clock.now(),
      origin,
      trial: trial &&
        shared && {
          ...trial,
          values: maskTrialValues(trial.values),
          sweepId: shared.sweepId,
          submittedAt: clock.now(),
          isRerun: options.rerun || undefined,
        },
      task: storedTaskOf(task, inputs),
      budget: agreedBudgetOf(task.budget, price?.atMost),
      ...how.consent,
      terms: {
        waits,
        isAdded,
        isEarlier: resumes && options.earlier,
        isPrevious: resumes && options.previous,
        trustsSaved: options.trustSaved,
        ratePerHour: managed ? undefined : price?.ratePerHour.toString(), // a managed run is limited by its budget
        atMost: warm && price && (price.atMost - price.margin).toString(),
        ...(stopped.length > 0 && { waitsUntil: account.now() + REPLACED_RUN_WAIT_SECONDS }),
      },
      resumes: resumes && (resumes.record?.id ?? resumes.taskId),
      reuses: warm?.run.local?.id,
      round: warm && (recordIn(warm.run)?.round ?? 1) + 1,
      folder: to,
      ...managed,
    }),
  );
  const source = task.inputs?.folder;
  // A run needs the copy of its inputs only to change providers. One that waits or is in a group also needs it for its first order.
  const copy =
    source && inputs === id ? () => files.dropInputs(id).then(() => files.saveInputs(id, source)) : undefined;
  const needsCopy = waits || trial !== undefined;
  const copying = copy && (needsCopy ? copy() : copyInputsOrReport(account, record, copy, options.onEvent));
  if (shared) shared.inputs = inputs;
  const isAtOnce = !isWaiting && stopped.length === 0 && !trial && !managed && !task.inheritance?.isPending;
  const submitted = waits && !isAtOnce ? undefined : { task, offers: isAtOnce ? proposal.offers : undefined };
  const handle = new RunHandle(account, record.id, options, {
    isNew: true,
    task,
    proposal,
    submitted,
    sweep: how.sweep,
    copying: copying?.catch(() => undefined), // a waiting run throws this error below
  });
  await handle.claim(); // claim it first: another supervisor would not find the inputs yet
  if (needsCopy)
    await copying?.catch(async (error: unknown) => {
      await handle.release();
      throw error;
    });
  return handle;
}
