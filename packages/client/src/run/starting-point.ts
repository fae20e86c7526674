/** Finds what a new run can start from: one of its project's kept machines, or the saved work of an earlier run. */

import { DekuperError, isDekuperError, msg, onCommandLine, option } from "@dekuper/protocol";
import { poll } from "../base/polling.ts";
import { whyNotKept } from "../lease/order/rerun.ts";
import { type ResumeSummary, resumeTask, withNotes } from "../lease/resume/resume-task.ts";
import { noEarlierSaveError } from "../lease/resume/snapshot-picks.ts";
import { resumedProviderChoice } from "../model/provider-choice.ts";
import { leaseAt } from "../model/run.ts";
import { describeVerdict, distrustError } from "../model/trust.ts";
import type { PreparedTask } from "../task/task.ts";
import { addressOf } from "../transport/signer.ts";
import { askStatus } from "../transport/status.ts";
import { trustOf } from "../transport/trust-gate.ts";
import type { Account, AccountSigner } from "./account.ts";
import { withEarlierFileWarnings } from "./after/earlier-files.ts";
import { findPreviousWork } from "./failed-resume.ts";
import { findRunByNameOrId } from "./find-run.ts";
import { lostSaveWarnings } from "./lost-save.ts";
import { requireResumable } from "./managed/resume.ts";
import type { InternalOverview } from "./overview.ts";
import { warnOfOtherProject } from "./pick-run.ts";
import { otherProjectOf } from "./projects.ts";
import { type Proposal, proposeRerun } from "./proposal.ts";
import { requireStage } from "./record.ts";
import {
  belongsToProject,
  type FoundWork,
  findNewestSavedWork,
  findWorkSavedBy,
  hasSavedWork,
  projectRunsNamed,
} from "./saved-work.ts";
import { revealSharedSecrets } from "./secrets.ts";
import { type RunOptions, reportActivity, reportMessage, type Submission, shortIdOf } from "./submission.ts";

const POLL_INTERVAL_MS = 100;

/** A prepared task, the key that will order it, and the run that it resumes from, if any. */
export interface StartingPoint {
  readonly access: AccountSigner;
  readonly task: PreparedTask;
  readonly resume?: ResumeSummary | undefined;
  readonly resumes?: InternalOverview | undefined;
}

/** Waits until a run's supervisor has delivered the result and no longer uses the run's folders. */
export async function untilClosed(
  account: Account,
  { record }: InternalOverview,
  signal?: AbortSignal,
): Promise<void> {
  const { locks, clock } = account.host;
  const isClosed = async () =>
    !record || (await account.load(record.id)).isClosed || !(await locks.supervisorOf(record));
  await poll(isClosed, { everyMs: POLL_INTERVAL_MS, signal, clock });
}

/** Proposes reusing one of the project's kept machines. If none fits the task, it tells the user why and returns undefined. */
export async function proposeWarmMachine(
  account: Account,
  runs: readonly InternalOverview[],
  { submission, task: read }: { readonly submission: Submission; readonly task: PreparedTask },
  options: RunOptions,
): Promise<(StartingPoint & { readonly proposal: Proposal }) | undefined> {
  for (const listed of runs) {
    const { record: stale, isActive, consumer } = listed;
    if (options.managed || read.inheritance?.isPending) break;
    if (!isActive || stale?.run?.spec.keep === undefined) continue;
    const { root } = submission.origin;
    if (!belongsToProject(stale, submission.origin) && (root === undefined || stale.origin.root !== root))
      continue;
    const run = await waitUntilWarm(account, listed, options.signal);
    if (run === undefined) continue;
    const access = account.access(consumer);
    const task = consumer === addressOf(account.signers[0]) ? read : await submission.load(access, undefined);
    const kept = requireStage("launched", run.record).run;
    const problem = whyNotKept(revealSharedSecrets(kept, task, access.key), task);
    const { node, provider } = leaseAt(kept, 0);
    const trust = await trustOf(access).verdict(node, task.choice);
    // An outage is no reason to give up the machine.
    if (problem === undefined && trust.reason === "unverified") throw distrustError(node, trust);
    if (problem !== undefined || !trust.isAdmitted) {
      const why = problem ? `the task differs in its ${problem}` : `${provider} is ${describeVerdict(trust)}`;
      const fate =
        run.name === task.spec.name
          ? ""
          : ` You keep paying for that one, until \`dekuper stop ${run.taskId.slice(0, 10)}\`.`;
      await reportMessage(options, `The kept machine does not fit: ${why}.${fate}`, true);
      continue;
    }
    try {
      const advised = await withEarlierFileWarnings(account, task, submission.origin, kept.taskId);
      const proposal = await proposeRerun(account, access, advised, run, trust);
      return { access, task: proposal.task, proposal };
    } catch (error) {
      if (!isMachineGone(error)) throw error;
    }
  }
  return undefined;
}

export const isMachineGone = (error: unknown): boolean =>
  isDekuperError(error, "NOT_FOUND") || (isDekuperError(error) && error.details.reason === "not-kept");

/** Returns the run if its machine is ready for reuse. If its supervisor is about to fetch the result, it waits for that. */
async function waitUntilWarm(
  account: Account,
  run: InternalOverview,
  signal?: AbortSignal,
): Promise<InternalOverview | undefined> {
  if (run.phase === "warm") return run.record?.isDelivered ? run : undefined;
  if (run.supervisor === undefined) return undefined;
  const { id, run: ordered } = requireStage("launched", run.record);
  const status = await askStatus(account.access(run.consumer).links, leaseAt(ordered, 0), signal).catch(
    () => undefined, // a machine that does not answer is not reused
  );
  if (status?.phase !== "ending" && status?.keepsUntil === undefined) return undefined;
  await untilClosed(account, run, signal);
  const now = await account.overview(await account.load(id));
  return now.phase === "warm" && now.record?.isDelivered ? now : undefined;
}

/** Prepares a task to resume from saved work, or to start from scratch if there is none. Nothing is written or ordered. */
export async function prepareResume(
  account: Account,
  runs: readonly InternalOverview[],
  { submission, task: read }: { readonly submission: Submission; readonly task: PreparedTask },
  options: RunOptions,
): Promise<StartingPoint> {
  const { resume: named, signal } = options;
  if (options.earlier && options.previous)
    throw new DekuperError(
      "USAGE",
      "`earlier` and `previous` name different saves, so give only one of them.",
    );
  await reportActivity(options, "looking for saved files");
  const earlier = projectRunsNamed(
    runs,
    typeof named === "string" ? named : read.spec.name,
    submission.origin,
  );
  const one =
    typeof named === "string" && earlier.length === 0
      ? findRunByNameOrId(runs, named, undefined, submission.origin)
      : options.earlier && earlier[0];
  if (one) await warnOfOtherProject(options, one, submission.origin);
  if (options.earlier && !one) throw noEarlierSaveError();
  const newest = one
    ? await requireSavedWork(account, one, options)
    : await findNewestSavedWork(account, earlier, signal);
  const found = options.previous ? await requirePreviousWork(account, newest?.from, signal) : newest;
  const lost = options.earlier || options.previous ? [] : lostSaveWarnings(one ? [one] : earlier, found);
  const warned = (task: PreparedTask): PreparedTask =>
    lost.length === 0 ? task : { ...task, warnings: [...(task.warnings ?? []), ...lost] };
  if (found === undefined) {
    const [last] = earlier;
    const why = last ? nothingSavedMessage(last) : noEarlierRunMessage(runs, read.spec.name, submission);
    if (typeof named === "string")
      throw new DekuperError("INPUT_MISSING", why, {
        hint: msg`Without ${option("resume")}, the task starts from the beginning.`,
      });
    const resume = { from: null, checkpointFiles: 0, files: 0, bytes: 0, changedInputs: [], notes: [why] };
    return {
      access: account.access(),
      task: warned({ ...read, choice: resumedProviderChoice(last?.record?.run?.choice, read.choice) }),
      resume,
    };
  }
  const { from, saved, passed } = found;
  await requireResumable(account, from, saved, options);
  // Only the key that encrypted the work can resume from it.
  const access = account.access(from.consumer);
  // The same task can follow a given order only once, and moves and replacements count too. So follow the latest order.
  const [last = from] = runs.filter(
    ({ record, tasks }) => tasks.length > 0 && record?.run?.spec.salt === saved.salt,
  );
  const fresh = await submission.load(access, saved.salt);
  const after = last.tasks.at(-1)?.taskId;
  const { task, facts } = await resumeTask({ ...access, task: fresh, saved, after, signal });
  const skipped = earlier
    .slice(0, Math.max(0, earlier.indexOf(newest?.from ?? from)))
    .find((run) => run !== passed);
  const { step } = saved.reached ?? {};
  const notes = [
    options.earlier
      ? `This is its save from before a restart${step === undefined ? "" : `, when its log had reached step ${step}`}.`
      : undefined,
    options.previous && !saved.leftOut ? "This is the save before its newest." : undefined,
    passed &&
      msg`Run ${shortIdOf(passed)} is newer, but has no checkpoint.${onCommandLine(` --resume ${shortIdOf(passed)} takes its files.`)}`,
    skipped && `Run ${shortIdOf(skipped)} is newer, but ${whyNothingSaved(skipped)}.`,
    access.fund && from.record?.parent === undefined
      ? "Your former key has encrypted this work, so it orders the run. Your current key pays."
      : undefined,
  ].filter((note) => note !== undefined);
  return { access, task: warned(task), resumes: from, resume: withNotes(facts, notes) };
}

const NOTHING_SAVED_TEXT = "saved nothing, or neither its provider nor this machine has it any more";
const whyNothingSaved = ({ record, end }: InternalOverview): string =>
  record?.run?.spec.skipsFinalCheckpoint && end?.kind === "succeeded"
    ? "skipped its final checkpoint, and no earlier snapshot is left"
    : NOTHING_SAVED_TEXT;
const nothingSavedMessage = (run: InternalOverview): string =>
  `Run ${shortIdOf(run)} ${whyNothingSaved(run)}.`;

/** Points to a run in another clone or folder of the repository, which may or may not be the same training. */
function noEarlierRunMessage(
  runs: readonly InternalOverview[],
  name: string,
  { origin }: Submission,
): string {
  const nearby = runs.find(
    ({ record, tasks }) =>
      tasks.length > 0 &&
      record?.name === name &&
      record.origin.project !== undefined &&
      otherProjectOf(record, origin) === undefined,
  );
  return nearby === undefined
    ? "This project has no earlier run of this name."
    : `This folder has no earlier run of this name. --resume=${shortIdOf(nearby)} takes that of ${nearby.record?.origin.project}.`;
}

async function requireSavedWork(
  account: Account,
  from: InternalOverview,
  options: RunOptions,
): Promise<FoundWork> {
  const saved =
    from.tasks.length > 0 ? await findWorkSavedBy(account, from, { ...options, previous: false }) : undefined;
  if (saved !== undefined) return { from, saved };
  if (options.earlier) throw noEarlierSaveError();
  throw new DekuperError("INPUT_MISSING", nothingSavedMessage(from), {
    hint: "`dekuper list` shows your other runs.",
  });
}

async function requirePreviousWork(
  account: Account,
  from: InternalOverview | undefined,
  signal?: AbortSignal,
): Promise<FoundWork> {
  const found = from && (await findPreviousWork(account, from, signal));
  if (found !== undefined) return found;
  const why = from
    ? `Neither a provider, a bucket nor this machine has a save of run ${shortIdOf(from)} before its newest.`
    : "No earlier run of this name has saved anything.";
  throw new DekuperError("INPUT_MISSING", why, {
    hint: msg`With ${option("resume")} alone, the task continues from the newest save, if there is one.`,
  });
}

/** Returns the run whose unfinished work a fresh start would ignore, as far as this machine knows. */
export async function findResumableRun(
  account: Account,
  runs: readonly InternalOverview[],
  name: string,
  { origin }: Submission,
): Promise<InternalOverview | undefined> {
  for (const run of projectRunsNamed(runs, name, origin)) {
    if (run.isActive || run.end === undefined || run.end.kind === "succeeded") return undefined;
    if (run.record && (await hasSavedWork(account, run.record))) return run;
  }
  return undefined;
}
