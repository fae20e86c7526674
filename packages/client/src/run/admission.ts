/**
 * Turns a submitted task into a run record.
 *
 * Admission first looks for an existing run of the task to follow, so that submitting twice does not mean paying twice.
 * Otherwise it proposes a new run, lets the user confirm it, and stores a record for a supervisor to order. A lock on the
 * task's name keeps two processes from doing this at once, unless the user has asked for both runs.
 */

import type { Hex } from "viem";
import { closedAllowanceError } from "../account/allowance-return.ts";
import type { PreparedTask } from "../task/task.ts";
import type { Account } from "./account.ts";
import {
  followExistingRun,
  mayWait,
  recordNewRun,
  requireFolder,
  stopReplaced,
} from "./admission-effects.ts";
import { lockName, lockSalt } from "./admission-locks.ts";
import { withPredecessors } from "./after/at-admission.ts";
import { withEarlierFileWarnings } from "./after/earlier-files.ts";
import { consentToProposal, type InitialConsent, savedFileWarnings } from "./consent/at-admission.ts";
import { type AdmissionDecision, decideAdmission } from "./decision.ts";
import { cleanUpEndedRuns, listRelevantRuns, settleOrphanedOrders } from "./earlier-run.ts";
import { confirmProposal, withFindings } from "./findings.ts";
import { attemptsInFolder, joinSweep, setAttemptsAside } from "./groups/join-sweep.ts";
import { keepLateSuccesses } from "./groups/late-successes.ts";
import { type LoadedSubmission, type MatchedSweep, matchTrials } from "./groups/match-trials.ts";
import { planOfSweep } from "./groups/plan-sweep.ts";
import { resumeEach, runsToResume } from "./groups/resume-trials.ts";
import type { ReleaseLock } from "./host.ts";
import { beginDelegation } from "./managed/delegate.ts";
import { proposeManaged, requireDistinctLabels } from "./managed/proposal.ts";
import { withPrivateAllowance } from "./managed/resume.ts";
import { namesakesOfTask } from "./namesakes.ts";
import type { InternalOverview } from "./overview.ts";
import { type Proposal, proposeOrder } from "./proposal.ts";
import { readAhead } from "./read-ahead.ts";
import type { RunRecord } from "./record.ts";
import type { RunHandle } from "./run-handle.ts";
import { findResumableRun, prepareResume, proposeWarmMachine, type StartingPoint } from "./starting-point.ts";
import { type RunOptions, reportActivity, type Submission, withUserConsent } from "./submission.ts";

/** Returns the providers and the price that a task would get, without storing or ordering anything. */
export async function propose(
  account: Account,
  given: Submission,
  options: RunOptions,
  trials = 1,
): Promise<Proposal> {
  const [submission] = withPredecessors(account, [withUserConsent(given, options)], options) as [Submission];
  const task = await submission.load(account.access(), undefined);
  const entry = { submission, task };
  const runs = await listRelevantRuns(account, [entry], options, false);
  const warm =
    options.resume || trials > 1 ? undefined : await proposeWarmMachine(account, runs, entry, options);
  const start = warm ?? (await proposeNew(account, runs, entry, options, { stopped: [], trials }));
  const { proposal } = start;
  const warnings = [...(proposal.task.warnings ?? []), ...(await savedFileWarnings(account, start, options))];
  return {
    ...withFindings({ ...proposal, task: { ...proposal.task, warnings } }, options),
    namesakes: (await namesakesOfTask(account, runs, submission, task, options.signal)).map(({ run }) => run),
  };
}

/** Like `propose`, for the trials of a sweep. Only those that would be launched are priced. */
export async function proposeSweep(
  account: Account,
  given: readonly Submission[],
  options: RunOptions,
): Promise<Proposal> {
  const trusting = given.map((submission) => withUserConsent(submission, options));
  const loaded: LoadedSubmission[] = [];
  for (const submission of withPredecessors(account, trusting, options))
    loaded.push({ submission, task: await submission.load(account.access(), undefined) });
  const runs = await listRelevantRuns(account, loaded, options, false);
  const matched = await matchTrials(account, runs, loaded, options);
  const fresh = matched.entries.filter(({ match }) => match?.follows === undefined);
  const first = fresh[0] ?? (matched.entries[0] as LoadedSubmission);
  const own = fresh.length > 0 ? options : { ...options, resume: false, managed: false };
  const start = await proposeNew(account, runs, first, own, { stopped: [], trials: fresh.length });
  const starts = await resumeEach(account, runs, fresh, start, options);
  const { task, problem } = start.proposal;
  const rivals = fresh.map((one) => namesakesOfTask(account, runs, one.submission, one.task, options.signal));
  const warnings = [...(task.warnings ?? []), ...(await savedFileWarnings(account, start, own))];
  const priced = {
    ...start.proposal,
    task: { ...task, warnings },
    problem: fresh.length > 0 ? problem : undefined,
  };
  return {
    ...withFindings(priced, options, tasksOf(starts)),
    sweep: await planOfSweep(account, matched, starts, options),
    namesakes: (await Promise.all(rivals)).flat().map(({ run }) => run),
  };
}

/**
 * Admits one task, or the trials of a sweep. On return, each has a record, and no other process has passed the same check
 * for duplicate runs.
 */
export async function admit(
  account: Account,
  given: readonly Submission[],
  options: RunOptions,
): Promise<RunHandle[]> {
  const submissions = withPredecessors(
    account,
    given.map((submission) => withUserConsent(submission, options)),
    options,
  );
  const readRecords = () =>
    account.recent(
      (heads) =>
        submissions.flatMap(({ origin }) => heads.find((head) => head.origin.file === origin.file) ?? []),
      true,
    );
  const records = await readRecords();
  const entries: LoadedSubmission[] = [];
  await reportActivity(options, "reading the task and its inputs");
  for (const submission of submissions) {
    const salt = findUnorderedRecord(records, submission)?.task?.spec.salt;
    entries.push({ submission, task: await submission.load(account.access(), salt) });
  }
  const sweep = submissions[0]?.trial?.sweep;
  const releases: ReleaseLock[] = [];
  try {
    if (options.ifRunning !== "both")
      for (const entry of sweep ? [] : entries) releases.push(await lockName(account, entry, options));
    // Trials get their names only under the lock of their sweep's.
    if (sweep !== undefined) releases.push(await lockName(account, entries[0] as LoadedSubmission, options));
    // Two runs with the same salt would send the same order, which the chain accepts only once.
    for (const [at, { submission, task }] of entries.entries()) {
      const unused = findUnorderedRecord(records, submission);
      if (unused === undefined) continue;
      const release = await lockSalt(account, task.spec.salt);
      if (release !== undefined) releases.push(release);
      const isTaken =
        release === undefined ||
        findUnorderedRecord(await readRecords(), submission)?.id !== unused.id ||
        (!unused.isClosed && (await account.host.locks.supervisorOf(unused)) !== undefined);
      if (isTaken) entries[at] = { submission, task: await submission.load(account.access(), undefined) };
    }
    const isCalled = (run: InternalOverview) =>
      sweep ? run.sweep === sweep : entries.some(({ task }) => task.spec.name === run.name);
    const [first] = entries as [LoadedSubmission];
    let seen = readAhead(account, first.task, records);
    let runs = await listRelevantRuns(seen, entries, options, true);
    if (await settleOrphanedOrders(account, runs.filter(isCalled), options.signal))
      [seen, runs] = [account, await listRelevantRuns(account, entries, options, true)];
    await cleanUpEndedRuns(account, runs);
    const mayReuse = !first.submission.trial && !options.resume && options.ifRunning !== "both";
    const warm = mayReuse ? await proposeWarmMachine(account, runs, first, options) : undefined;
    if (warm !== undefined) {
      await requireFolder(account, first.submission, warm.task);
      await confirmProposal(warm.proposal, options);
      const consent = await consentToProposal(account, warm, options);
      return [await recordNewRun(account, first.submission, warm, warm.proposal, { consent }, options)];
    }
    const matched = sweep === undefined ? undefined : await matchTrials(account, runs, entries, options);
    const named = matched?.entries ?? entries;
    const decisions = await decideAdmission(account, runs, named, options);
    return await admitAll(account, { runs, seen, matched }, named, decisions, options);
  } finally {
    for (const release of releases) release();
  }
}

/**
 * Finds the last submission of this task file, if it was never ordered. Reusing its salt gives the same chunks for the
 * same data, so an interrupted upload can resume.
 */
function findUnorderedRecord(
  records: readonly RunRecord[],
  { origin, trial }: Submission,
): RunRecord | undefined {
  const last =
    origin.file === undefined || trial
      ? undefined
      : records.find((record) => record.origin.file === origin.file);
  const isUnused = last !== undefined && (last.run ?? last.resumes ?? last.trial) === undefined;
  return isUnused && (last.isClosed || !last.terms?.waits) ? last : undefined;
}

const tasksOf = (starts: ReadonlyMap<LoadedSubmission, StartingPoint>): PreparedTask[] =>
  [...starts.values()].map(({ task }) => task);

async function admitAll(
  account: Account,
  listed: {
    readonly runs: readonly InternalOverview[];
    readonly seen: Account;
    readonly matched?: MatchedSweep | undefined;
  },
  entries: readonly LoadedSubmission[],
  decided: readonly AdmissionDecision[],
  options: RunOptions,
): Promise<RunHandle[]> {
  let { runs } = listed;
  let decisions = decided;
  const { matched } = listed;
  let fresh = entries.filter((_, at) => decisions[at]?.follows === undefined);
  const stopped = decisions.flatMap((decision) => (decision.follows ? [] : (decision.replaces ?? [])));
  if (options.ifRunning === "replace")
    stopped.push(...(matched?.unlisted.filter(({ isActive }) => isActive) ?? []));
  const [first] = fresh;
  if (options.managed) requireDistinctLabels(fresh.map(({ task }) => task.spec.name));
  const proposing = async (seen: Account) =>
    first && proposeNew(seen, runs, first, options, { stopped, trials: fresh.length });
  // Searching for saved work may wait for a run to end, which would make the prefetched answers stale.
  let proposed = await proposing(options.resume ? account : listed.seen);
  // Part of the balance may still be locked for a provider that has vanished, so try to reclaim it.
  const isShort = proposed?.proposal.problem?.code === "INSUFFICIENT_FUNDS";
  if (
    isShort &&
    (await account
      .access()
      .market.reclaim()
      .catch(() => undefined)) // the proposal then reports the missing money
  )
    proposed = await proposing(account);
  let starts = await resumeEach(account, runs, fresh, proposed, options);
  const sweep = matched && (await planOfSweep(account, matched, starts, options));
  const leaving = decisions.map((decision, at) =>
    decision.follows ? [] : attemptsInFolder(entries[at] as LoadedSubmission, decision.replaces, options),
  );
  // Check that every result folder is usable before anything is stopped or paid for.
  for (const [at, entry] of entries.entries()) {
    const { follows } = decisions[at] as AdmissionDecision;
    const salt = follows ? (follows.record?.run ?? follows.record?.task) : starts.get(entry)?.task;
    if (leaving[at]?.length === 0) await requireFolder(account, entry.submission, salt);
  }
  if (proposed !== undefined)
    await confirmProposal({ ...proposed.proposal, ...(sweep && { sweep }) }, options, tasksOf(starts));
  const proposal = proposed?.proposal as Proposal;
  const consents = new Map<LoadedSubmission, InitialConsent>();
  // Each trial that resumes loads other files, but no question is asked twice.
  const getConsents = async (): Promise<void> => {
    let plain: InitialConsent | undefined;
    let answers = first && consents.get(first)?.exposures;
    for (const [entry, own] of starts) {
      const consent =
        (own.resumes ? undefined : plain) ??
        (await consentToProposal(account, { ...own, proposal }, options, answers));
      if (!own.resumes) plain = consent;
      answers = consent.exposures ?? answers;
      consents.set(entry, consent);
    }
  };
  await getConsents();
  await stopReplaced(account, stopped, options);
  decisions = await keepLateSuccesses(account, entries, decisions, options);
  fresh = fresh.filter((entry) => decisions[entries.indexOf(entry)]?.follows === undefined);
  // The saved work to resume from is final only once the replaced run has ended.
  if (first !== undefined && stopped.length > 0 && options.resume) {
    runs = await account.list();
    starts = await resumeEach(account, runs, fresh, undefined, options);
    await getConsents();
  }
  const start = fresh[0] && starts.get(fresh[0]);
  for (const [at, entry] of entries.entries())
    if (fresh.includes(entry)) await setAttemptsAside(account, entry, leaving[at] ?? [], options.signal);
  if (matched !== undefined) await joinSweep(account, matched);
  const shared = matched && { sweepId: matched.sweepId, inputs: undefined as Hex | undefined };
  const handles: RunHandle[] = [];
  const together = { runs: fresh.length, from: [start?.resumes] };
  const delegation =
    start && proposal.controller && (await beginDelegation(account, proposal.controller, together, options));
  try {
    for (const [at, entry] of entries.entries()) {
      const decision = decisions[at] as AdmissionDecision;
      if (decision.follows) handles.push(await followExistingRun(account, entry, decision, options, sweep));
      else {
        const own = starts.get(entry) as StartingPoint;
        const begun = await (delegation?.startOf(own) ??
          withPrivateAllowance(account, own, entry.submission, options));
        const how = { ...decision, shared, sweep, consent: consents.get(entry) };
        handles.push(await recordNewRun(account, entry.submission, begun, proposal, how, options));
      }
    }
    const ids = handles.flatMap(({ id, admission }) => (admission.isNew ? id : []));
    await delegation?.launch(ids, [(start as StartingPoint).task]);
  } finally {
    delegation?.release();
  }
  return handles;
}

async function proposeNew(
  account: Account,
  runs: readonly InternalOverview[],
  entry: LoadedSubmission,
  options: RunOptions,
  { stopped, trials }: Pick<Proposal, "stopped" | "trials">,
): Promise<StartingPoint & { readonly proposal: Proposal }> {
  const { submission, task } = entry;
  const start: StartingPoint = options.resume
    ? await prepareResume(account, runsToResume(runs, entry, options), entry, options)
    : { access: account.access(), task };
  const waits = mayWait(submission, start.task, options) || options.waitIfBusy === true;
  const advised = await withEarlierFileWarnings(account, start.task, submission.origin);
  await reportActivity(options, "asking providers");
  const proposing = (own: PreparedTask) =>
    proposeOrder(account, start.access, own, { stopped, trials, waits, signal: options.signal });
  const [proposal, unused] = await Promise.all([
    options.managed ? proposeManaged(account.access(), advised, options, proposing) : proposing(advised),
    options.resume || submission.trial
      ? undefined
      : findResumableRun(account, runs, task.spec.name, submission),
  ]);
  const isShort = proposal.problem?.code === "INSUFFICIENT_FUNDS";
  const problem = (isShort ? await closedAllowanceError(account.access()) : undefined) ?? proposal.problem;
  return { ...start, task: proposal.task, proposal: { ...proposal, problem, resume: start.resume, unused } };
}
