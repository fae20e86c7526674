/** Admits a task with roles as a whole: it follows, replaces or launches all its members, after one confirmation. */

import type { Account } from "../account.ts";
import { requireFolder, stopReplaced } from "../admission-effects.ts";
import { lockName } from "../admission-locks.ts";
import { withInheritedRestrictions } from "../after/restrictions.ts";
import { consentToProposal, type InitialConsent } from "../consent/at-admission.ts";
import { cleanUpEndedRuns, settleOrphanedOrders, unfinishedRun } from "../earlier-run.ts";
import { confirmProposal, withFindings } from "../findings.ts";
import { trialsNamed } from "../groups/group.ts";
import { compareWork, type Namesake, namesakesOfTask, RunExists } from "../namesakes.ts";
import { type InternalOverview, recordIn } from "../overview.ts";
import type { Proposal } from "../proposal.ts";
import {
  type RunOptions,
  reportActivity,
  reportMessage,
  type Submission,
  withUserConsent,
} from "../submission.ts";
import { GroupHandle } from "./group-handle.ts";
import { isReplica, loadMembers, type ReplicaRecord } from "./members.ts";
import { proposeGroup } from "./proposal.ts";
import type { ProposedGroup, ReplicaEntry } from "./proposed-group.ts";
import { recordGroup } from "./record-group.ts";

async function loadReplicas(
  account: Account,
  submissions: readonly Submission[],
  options: RunOptions,
): Promise<[ReplicaEntry, ...ReplicaEntry[]]> {
  await reportActivity(options, "reading the task and its inputs");
  const entries = [];
  for (const submission of submissions.map((one) =>
    withInheritedRestrictions(account, withUserConsent(one, options), options),
  ))
    entries.push({ submission, task: await submission.load(account.access(), undefined) });
  return entries as [ReplicaEntry, ...ReplicaEntry[]];
}

/** Returns the plan of a task with roles, without storing or ordering anything. */
export async function proposeRoles(
  account: Account,
  submissions: readonly Submission[],
  options: RunOptions,
): Promise<Proposal> {
  const entries = await loadReplicas(account, submissions, options);
  const runs = await account.list();
  const { proposal } = await proposeGroup(account, runs, entries, [], options);
  const rivals = await findRivals(account, runs, entries, options);
  return { ...withFindings(proposal, options), namesakes: rivals.map(({ run }) => run) };
}

export async function admitRoles(
  account: Account,
  submissions: readonly Submission[],
  options: RunOptions,
): Promise<GroupHandle> {
  const entries = await loadReplicas(account, submissions, options);
  const release = await lockName(account, entries[0], options);
  try {
    let runs = await account.list(true);
    const { trial, origin } = entries[0].submission;
    if (await settleOrphanedOrders(account, trialsNamed(runs, trial.sweep, origin), options.signal))
      runs = await account.list(true);
    await cleanUpEndedRuns(account, runs);
    const { follows, stopped = [], isAdded } = await decide(account, runs, entries, options);
    if (follows !== undefined) return await followGroup(account, follows, entries, options);
    let proposed = await proposeGroup(account, runs, entries, stopped, options);
    for (const { entry, task } of proposed.members) await requireFolder(account, entry.submission, task);
    await confirmProposal(proposed.proposal, options);
    let consents = await consentToGroup(account, proposed, options);
    await stopReplaced(account, stopped, options);
    // The saved work to resume from is final only once the replaced members have ended.
    if (stopped.length > 0 && options.resume) {
      const again = await proposeGroup(account, await account.list(), entries, stopped, options);
      const members = proposed.members.map((member) => {
        const { task, resumes } = again.members.find(({ entry }) => entry === member.entry) ?? member;
        return { ...member, resumes, task: { ...task, budget: member.task.budget } };
      });
      proposed = { ...proposed, members };
      consents = await consentToGroup(account, proposed, options, consents.at(-1));
    }
    return await recordGroup(account, proposed, consents, isAdded, options);
  } finally {
    release();
  }
}

/** Returns the active runs whose names the task would take, and the other active members of their groups. */
async function findRivals(
  account: Account,
  runs: readonly InternalOverview[],
  entries: readonly [ReplicaEntry, ...ReplicaEntry[]],
  { signal }: RunOptions,
): Promise<Namesake[]> {
  // A member that has ended may still be billed for its first minute.
  const going = runs.filter(({ isActive, end }) => isActive && end === undefined);
  const named: Namesake[] = [];
  for (const { submission, task } of entries)
    named.push(...(await namesakesOfTask(account, going, submission, task, signal)));
  const { trial, origin } = entries[0].submission;
  const others = trialsNamed(going, trial.sweep, origin).filter(
    (run) => isReplica(run.record) && !named.some((one) => one.run === run),
  );
  return [...named, ...others.map((run): Namesake => ({ run, work: "changed" }))];
}

interface GroupDecision {
  readonly follows?: ReplicaRecord;
  readonly stopped?: readonly InternalOverview[];
  readonly isAdded?: boolean;
}

async function decide(
  account: Account,
  runs: readonly InternalOverview[],
  entries: readonly [ReplicaEntry, ...ReplicaEntry[]],
  options: RunOptions,
): Promise<GroupDecision> {
  const { ifRunning, resume, signal } = options;
  if (ifRunning === "both") return { isAdded: true };
  const rivals = await findRivals(account, runs, entries, options);
  if (rivals.length === 0) {
    const [{ submission, task }] = entries;
    const earlier = trialsNamed(runs, submission.trial.sweep, submission.origin);
    const last =
      resume || ifRunning === "replace" ? undefined : await unfinishedRun(account, earlier, task, signal);
    const record = last?.is === "undelivered" ? last.run.record : undefined;
    return isReplica(record) && (await isSameGroup(account, record, entries)) ? { follows: record } : {};
  }
  // One member stands for each group, so that the user is asked about groups.
  const groups = [...Map.groupBy(rivals, ({ run }) => run.local?.trial?.sweepId ?? run.id).values()];
  const namesakes = await Promise.all(
    groups.map(async (members): Promise<Namesake> => {
      const first = members[0] as Namesake;
      const record = recordIn(first.run);
      if (!isReplica(record)) return first;
      return { ...first, work: (await isSameGroup(account, record, entries)) ? "same" : "changed" };
    }),
  );
  const same = namesakes.find(({ work }) => work === "same");
  const preset = same && "follow";
  const choice = typeof ifRunning === "function" ? await ifRunning(namesakes, preset) : (ifRunning ?? preset);
  if (choice === "both") return { isAdded: true };
  if (choice === "replace") return { stopped: rivals.map(({ run }) => run) };
  const record = recordIn((same ?? (namesakes.length === 1 ? namesakes[0] : undefined))?.run);
  if (choice === undefined || !isReplica(record)) throw new RunExists(namesakes);
  return { follows: record };
}

async function isSameGroup(
  account: Account,
  member: ReplicaRecord,
  entries: readonly ReplicaEntry[],
): Promise<boolean> {
  for (const record of await loadMembers(account, member)) {
    const task = entries[record.trial.replica.seat]?.task;
    if (task === undefined) return false;
    // A closed record has lost its secrets and inputs, so only what it has ordered can be compared.
    if (record.isClosed && record.run === undefined) continue;
    if ((await compareWork(account, record, task)) !== "same") return false;
  }
  return true;
}

async function followGroup(
  account: Account,
  member: ReplicaRecord,
  entries: readonly ReplicaEntry[],
  options: RunOptions,
): Promise<GroupHandle> {
  await reportMessage(options, `Reattaching to ${member.trial.sweep}. --new starts another.`);
  const records = await loadMembers(account, member);
  for (const record of records) {
    const { to, results } = entries[record.trial.replica.seat]?.submission ?? {};
    if (results?.isChosen && !record.isDelivered && !(await account.host.locks.supervisorOf(record)))
      await account.update(record.id, (now) => ({ ...now, folder: to }));
  }
  return GroupHandle.ofRecords(account, records, options);
}

/** Returns each member's consent. No question is asked twice. */
async function consentToGroup(
  account: Account,
  { members }: ProposedGroup,
  options: RunOptions,
  before?: InitialConsent,
): Promise<InitialConsent[]> {
  const consents: InitialConsent[] = [];
  for (const member of members)
    consents.push(await consentToProposal(account, member, options, (consents.at(-1) ?? before)?.exposures));
  return consents;
}
