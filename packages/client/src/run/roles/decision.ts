/** Decides for a task with roles as a whole: it follows, replaces or launches all its members. */

import type { Account } from "../account.ts";
import type { AdmissionDecision, DecidedRuns } from "../decision.ts";
import { unfinishedRun } from "../earlier-run.ts";
import { trialsNamed } from "../groups/group.ts";
import { compareWork, type Namesake, namesakesOfTask, RunExists } from "../namesakes.ts";
import { type InternalOverview, recordIn } from "../overview.ts";
import { type RunOptions, reportMessage } from "../submission.ts";
import { isReplica, loadMembers, type ReplicaRecord } from "./members.ts";
import type { ReplicaEntries } from "./proposed-group.ts";

/** Returns the active runs whose names the task would take, and the other active members of their groups. */
export async function findRivals(
  account: Account,
  runs: readonly InternalOverview[],
  entries: ReplicaEntries,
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

export async function decideForRoles(
  account: Account,
  runs: readonly InternalOverview[],
  entries: ReplicaEntries,
  options: RunOptions,
): Promise<DecidedRuns> {
  const { follows, stopped = [], isAdded = false } = await decide(account, runs, entries, options);
  if (follows === undefined) return { entries, decisions: entries.map(() => ({ isAdded })), stopped };
  await reportMessage(options, `Reattaching to ${follows.trial.sweep}. --new starts another.`);
  const members = await Promise.all(
    (await loadMembers(account, follows)).map((one) => account.overview(one)),
  );
  return {
    entries: members.map(({ record }) => {
      const own = entries[record.trial?.replica?.seat ?? 0];
      const { submission, task } = own ?? entries[0];
      const to = own?.submission.results?.isChosen && !record.isDelivered ? submission.to : undefined;
      return { submission: { ...submission, to }, task };
    }),
    decisions: members.map((run): AdmissionDecision => ({ follows: run, isSame: false })),
    stopped: [],
  };
}

interface GroupDecision {
  readonly follows?: ReplicaRecord;
  readonly stopped?: readonly InternalOverview[];
  readonly isAdded?: boolean;
}

async function decide(
  account: Account,
  runs: readonly InternalOverview[],
  entries: ReplicaEntries,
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
  entries: ReplicaEntries,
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
