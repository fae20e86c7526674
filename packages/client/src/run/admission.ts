/**
 * Turns a submitted task into a run record.
 *
 * Admission first looks for an existing run of the task to follow, so that submitting twice does not mean paying twice.
 * Otherwise it proposes a new run, lets the user confirm it, and stores a record for a supervisor to order. A lock on the
 * task's name keeps two processes from doing this at once, unless the user has asked for both runs.
 */

import { settleFindings } from "../model/findings.ts";
import type { PreparedTask } from "../task/task.ts";
import type { Account } from "./account.ts";
import { followExistingRun, requireFolder, stopReplaced } from "./admission-effects.ts";
import { lockName, lockSalt } from "./admission-locks.ts";
import { withPredecessors } from "./after/at-admission.ts";
import { consentToProposal, type InitialConsent, savedFileWarnings } from "./consent/at-admission.ts";
import { type AdmissionDecision, type DecidedRuns, decideAdmission, findNamesakes } from "./decision.ts";
import { cleanUpEndedRuns, listRelevantRuns, settleOrphanedOrders } from "./earlier-run.ts";
import { confirmProposal, type TrialWarnings, withFindings } from "./findings.ts";
import { changedVolumeWarnings } from "./groups/changed-volumes.ts";
import { attemptsInFolder, setAttemptsAside } from "./groups/earlier-attempts.ts";
import { keepLateSuccesses } from "./groups/late-successes.ts";
import { loadMemberTasks } from "./groups/load-members.ts";
import { type LoadedSubmission, type MatchedSweep, matchTrials } from "./groups/match-trials.ts";
import { planOfSweep } from "./groups/plan-sweep.ts";
import type { ReleaseLock } from "./host.ts";
import type { InternalOverview } from "./overview.ts";
import type { Proposal } from "./proposal.ts";
import { proposeKeptMachine, proposeRuns, withFinalSavedWork } from "./propose-runs.ts";
import type { ProposedRun, ProposedRuns } from "./proposed-runs.ts";
import { readAhead } from "./read-ahead.ts";
import type { RunRecord } from "./record.ts";
import { recordRuns } from "./record-runs.ts";
import { decideForRoles, findRivals } from "./roles/decision.ts";
import { GroupHandle } from "./roles/group-handle.ts";
import { areReplicas } from "./roles/proposed-group.ts";
import type { RunHandle } from "./run-handle.ts";
import { type RunOptions, reportActivity, type Submission, withUserConsent } from "./submission.ts";

type Entries = readonly [LoadedSubmission, ...LoadedSubmission[]];

const prepared = (account: Account, given: readonly Submission[], options: RunOptions): Submission[] =>
  withPredecessors(
    account,
    given.map((submission) => withUserConsent(submission, options)),
    options,
  );

const isSweep = (entries: Entries): boolean =>
  entries[0].submission.trial !== undefined && !areReplicas(entries);

const startsOf = (members: readonly ProposedRun[]) =>
  new Map(members.map((member) => [member.entry, member]));

/** A replica's findings are in its role's proposal. */
const trialTasksOf = ({ proposal, members }: ProposedRuns): PreparedTask[] =>
  proposal.roles ? [] : members.map(({ task }) => task);

/** The findings about the trials that a sweep keeps, which also apply if it launches nothing. */
async function keptTrialWarnings(
  account: Account,
  matched: MatchedSweep | undefined,
  options: RunOptions,
): Promise<TrialWarnings> {
  return matched
    ? {
        warnings: await changedVolumeWarnings(account, matched, options),
        allow: matched.entries[0]?.task.allow,
      }
    : {};
}

/**
 * Returns the providers and the price that a submission would get, without storing or ordering anything. Of a sweep, only
 * the trials that would be launched are priced. `copies` prices a single task as that many trials.
 */
export async function propose(
  account: Account,
  given: readonly Submission[],
  options: RunOptions,
  copies = 1,
): Promise<Proposal> {
  const entries = await loadMemberTasks(account, prepared(account, given, options), options.signal);
  const runs = await listRelevantRuns(account, entries, options, false);
  const matched =
    isSweep(entries) && copies === 1 ? await matchTrials(account, runs, entries, options) : undefined;
  const named = matched?.entries ?? entries;
  const fresh = named.filter(({ match }) => match?.follows === undefined);
  const own = fresh.length > 0 ? options : { ...options, resume: false, managed: false };
  const proposed =
    (copies === 1 ? await proposeKeptMachine(account, runs, entries[0], options) : undefined) ??
    (await proposeRuns(account, runs, fresh.length > 0 ? fresh : named.slice(0, 1), own, {
      stopped: [],
      trials: matched ? fresh.length : copies,
    }));
  const { task, problem } = proposed.proposal;
  const members = fresh.length > 0 ? proposed.members : [];
  const first = proposed.members[0] as ProposedRun;
  const warnings = [...(task.warnings ?? []), ...(await savedFileWarnings(account, first, own))];
  const priced = { ...proposed.proposal, task: { ...task, warnings }, problem: members[0] && problem };
  const rivals = areReplicas(entries)
    ? await findRivals(account, runs, entries, options)
    : await findNamesakes(account, runs, fresh, options);
  const kept = await keptTrialWarnings(account, matched, options);
  return {
    ...withFindings(priced, options, [...trialTasksOf({ ...proposed, members }), kept]),
    ...(matched && { sweep: await planOfSweep(account, matched, startsOf(members), options) }),
    namesakes: rivals.map(({ run }) => run),
  };
}

/**
 * Admits one task, the trials of a sweep or the replicas of a task with roles, which share one handle. On return, each has a
 * record, and no other process has passed the same check for duplicate runs.
 */
export async function admit(
  account: Account,
  given: readonly Submission[],
  options: RunOptions,
): Promise<RunHandle[]> {
  const releases: ReleaseLock[] = [];
  try {
    const { entries, records } = await loadAndLock(
      account,
      prepared(account, given, options),
      options,
      releases,
    );
    const [first] = entries;
    const { sweep } = first.submission.trial ?? {};
    const isCalled = (run: InternalOverview) =>
      sweep ? run.sweep === sweep : run.name === first.task.spec.name;
    let seen = areReplicas(entries) ? account : readAhead(account, first.task, records);
    let runs = await listRelevantRuns(seen, entries, options, true);
    if (await settleOrphanedOrders(account, runs.filter(isCalled), options.signal))
      [seen, runs] = [account, await listRelevantRuns(account, entries, options, true)];
    await cleanUpEndedRuns(account, runs);
    const kept =
      options.ifRunning === "both" ? undefined : await proposeKeptMachine(account, runs, first, options);
    const decided = kept
      ? { entries, decisions: [{}], stopped: [] }
      : await decide(account, runs, entries, options);
    const proposed = kept ?? (await proposeFresh(account, { runs, seen }, decided, options));
    const handles = await carryOut(account, decided, proposed, options);
    return areReplicas(entries)
      ? [await GroupHandle.admitted(account, handles, proposed?.proposal, options)]
      : handles;
  } finally {
    for (const release of releases) release();
  }
}

/** Loads the tasks, and takes the locks of their name and their salt. */
async function loadAndLock(
  account: Account,
  submissions: readonly Submission[],
  options: RunOptions,
  releases: ReleaseLock[],
): Promise<{ readonly entries: Entries; readonly records: readonly RunRecord[] }> {
  const [submission] = submissions as [Submission];
  const readRecords = () =>
    account.recent(
      (heads) => [heads.find(({ origin }) => origin.file === submission.origin.file) ?? []].flat(),
      true,
    );
  const records = await readRecords();
  await reportActivity(options, "reading the task and its inputs");
  if (submission.trial !== undefined) {
    const entries = await loadMemberTasks(account, submissions, options.signal);
    // Members get their names only under the lock of their group's.
    releases.push(await lockName(account, entries[0], options));
    return { entries, records };
  }
  const unused = findUnorderedRecord(records, submission);
  const task = await submission.load(account.access(), unused?.task?.spec.salt);
  if (options.ifRunning !== "both") releases.push(await lockName(account, { submission, task }, options));
  if (unused === undefined) return { entries: [{ submission, task }], records };
  // Two runs with the same salt would send the same order, which the chain accepts only once.
  const release = await lockSalt(account, task.spec.salt);
  if (release !== undefined) releases.push(release);
  const isTaken =
    release === undefined ||
    findUnorderedRecord(await readRecords(), submission)?.id !== unused.id ||
    (!unused.isClosed && (await account.host.locks.supervisorOf(unused)) !== undefined);
  const own = isTaken ? await submission.load(account.access(), undefined) : task;
  return { entries: [{ submission, task: own }], records };
}

/**
 * Finds the last submission of this task file, if it was never ordered. Reusing its salt gives the same chunks for the
 * same data, so an interrupted upload can resume.
 */
function findUnorderedRecord(records: readonly RunRecord[], { origin }: Submission): RunRecord | undefined {
  const last =
    origin.file === undefined ? undefined : records.find((record) => record.origin.file === origin.file);
  const isUnused = last !== undefined && (last.run ?? last.resumes ?? last.trial) === undefined;
  return isUnused && (last.isClosed || !last.terms?.waits) ? last : undefined;
}

async function decide(
  account: Account,
  runs: readonly InternalOverview[],
  loaded: Entries,
  options: RunOptions,
): Promise<DecidedRuns> {
  if (areReplicas(loaded)) return decideForRoles(account, runs, loaded, options);
  const matched = isSweep(loaded) ? await matchTrials(account, runs, loaded, options) : undefined;
  const entries = matched?.entries ?? loaded;
  const decisions = await decideAdmission(account, runs, entries, options);
  const replaced = decisions.flatMap((decision) => (decision.follows ? [] : (decision.replaces ?? [])));
  const unlisted = options.ifRunning === "replace" ? (matched?.unlisted ?? []) : [];
  return {
    entries,
    decisions,
    stopped: [...replaced, ...unlisted.filter(({ isActive }) => isActive)],
    matched,
  };
}

/** Returns undefined if every entry follows an existing run. `seen` has the answers that were read ahead. */
async function proposeFresh(
  account: Account,
  { runs, seen }: { readonly runs: readonly InternalOverview[]; readonly seen: Account },
  { entries, decisions, stopped }: DecidedRuns,
  options: RunOptions,
): Promise<ProposedRuns | undefined> {
  const fresh = entries.filter((_, at) => decisions[at]?.follows === undefined);
  if (fresh.length === 0) return undefined;
  const proposing = (own: Account) =>
    proposeRuns(own, runs, fresh, options, { stopped, trials: fresh.length });
  // Searching for saved work may wait for a run to end, which would make the prefetched answers stale.
  const proposed = await proposing(options.resume ? account : seen);
  if (proposed.proposal.problem?.code !== "INSUFFICIENT_FUNDS") return proposed;
  // Part of the balance may still be locked for a provider that has vanished, so try to reclaim it.
  const reclaimed = await account
    .access()
    .market.reclaim()
    .catch(() => undefined); // the proposal then reports the missing money
  return reclaimed ? proposing(account) : proposed;
}

/** Gets the user's agreement, stops the replaced runs and records the new ones. Returns the handles in the entries' order. */
async function carryOut(
  account: Account,
  decided: DecidedRuns,
  proposed: ProposedRuns | undefined,
  options: RunOptions,
): Promise<RunHandle[]> {
  const { entries, stopped, matched } = decided;
  let members = proposed?.members ?? [];
  const starts = startsOf(members);
  const sweep = matched && (await planOfSweep(account, matched, starts, options));
  const leaving = new Map<LoadedSubmission, ReturnType<typeof attemptsInFolder>>();
  // Check that every result folder is usable before anything is stopped or paid for.
  for (const [at, entry] of entries.entries()) {
    const decision = decided.decisions[at] as AdmissionDecision;
    const { follows } = decision;
    const attempts = decision.follows ? [] : attemptsInFolder(entry, decision.replaces, options);
    const salt = follows ? (follows.record?.run ?? follows.record?.task) : starts.get(entry)?.task;
    if (attempts.length > 0) leaving.set(entry, attempts);
    else if (follows ?? salt) await requireFolder(account, entry.submission, salt);
  }
  const kept = await keptTrialWarnings(account, matched, options);
  if (proposed === undefined) await settleFindings(kept.warnings ?? [], { ...options, allow: kept.allow });
  else
    await confirmProposal({ ...proposed.proposal, ...(sweep && { sweep }) }, options, [
      ...trialTasksOf(proposed),
      kept,
    ]);
  let consents = await consentToRuns(account, members, options);
  await stopReplaced(account, stopped, options);
  const late = await keepLateSuccesses(account, entries, decided.decisions, options);
  const decisions = new Map(entries.map((entry, at) => [entry, late[at] as AdmissionDecision]));
  members = members.filter(({ entry }) => decisions.get(entry)?.follows === undefined);
  for (const { entry } of members)
    await setAttemptsAside(account, entry, leaving.get(entry) ?? [], options.signal);
  // The saved work of a replaced run is final only now, and that of a trial's earlier attempt has moved.
  if (proposed !== undefined && members.length > 0 && stopped.length + leaving.size > 0 && options.resume) {
    ({ members } = await withFinalSavedWork(account, { ...proposed, members }, options));
    consents = await consentToRuns(account, members, options, [...consents.values()].at(-1));
  }
  const handles = new Map<LoadedSubmission, RunHandle>();
  for (const [entry, decision] of decisions)
    if (decision.follows)
      handles.set(entry, await followExistingRun(account, entry, decision, options, sweep));
  const confirmed = members.map((member) => ({
    ...member,
    consent: consents.get(member.entry) as InitialConsent,
    isAdded: (decisions.get(member.entry) as { readonly isAdded?: boolean }).isAdded,
  }));
  const known = { entries, matched, sweep, ...(proposed && { proposal: proposed.proposal }) };
  for (const [at, handle] of (await recordRuns(account, confirmed, known, options)).entries())
    handles.set((members[at] as ProposedRun).entry, handle);
  return entries.flatMap((entry) => handles.get(entry) ?? []);
}

/** No question is asked twice. Trials that start from nothing load the same files, and so share one consent. */
async function consentToRuns(
  account: Account,
  members: readonly ProposedRun[],
  options: RunOptions,
  before?: InitialConsent,
): Promise<Map<LoadedSubmission, InitialConsent>> {
  const consents = new Map<LoadedSubmission, InitialConsent>();
  const shared = new Map<string, InitialConsent>();
  let answers = before?.exposures;
  for (const member of members) {
    const { entry, resumes, task } = member;
    const key = resumes || entry.submission.replica ? undefined : `${task.secrets}`;
    const known = key === undefined ? undefined : shared.get(key);
    const consent = known ?? (await consentToProposal(account, member, options, answers));
    if (key !== undefined) shared.set(key, consent);
    if (known === undefined) answers = consent.exposures ?? answers;
    consents.set(entry, consent);
  }
  return consents;
}
