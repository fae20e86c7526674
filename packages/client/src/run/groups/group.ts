/**
 * Groups: runs that were launched together under one name, such as the trials of a sweep, the jobs of an array or the
 * replicas of roles.
 *
 * This is the view of a group that listings give, and the rule by which a name means one. Each member is an ordinary run
 * that names its group's record, so supervision, moves, checkpoints and receipts need not know about groups.
 */

import { DekuperError } from "@dekuper/protocol";
import { formatPathList } from "../../lease/resume/resume-task.ts";
import { type TrialState, trialStateOf } from "../../task/trial-report.ts";
import { describeTrial, type TrialValues } from "../../task/trials.ts";
import { type DeletedMembers, deletedMembersOf } from "../deletion/deleted-members.ts";
import { hasName } from "../namesakes.ts";
import { type InternalOverview, type RunOverview, recordIn } from "../overview.ts";
import { isRemote, type RunRecord, type Trial } from "../record.ts";
import { isLead } from "../roles/members.ts";
import { belongsToProject } from "../saved-work.ts";
import { mayStartMore, type NotStarted, notStartedOf } from "./not-started.ts";
import { type GroupKind, kindOf } from "./record.ts";

/**
 * A sweep or a job array, with all the trials that have run the same code on the same data, or a task with roles. Costs are in token base units.
 *
 * @example
 * const { members, cost } = await dekuper.findGroup("train");
 * for (const { run, values } of members) console.log(run.name, values, run.phase);
 */
export interface RunGroup {
  /** @internal The id of the group's record. */
  readonly id: string;
  /** @internal */
  readonly kind: GroupKind;
  readonly name: string;
  readonly members: readonly GroupMember[];
  /** For a task with roles, the member whose outcome is the group's. It is also the first of `members`. */
  readonly lead?: RunOverview | undefined;
  /** The cost of all members so far, including those that are deleted. */
  readonly cost: bigint;
  /** True while any member is billed, or may still order a provider. */
  readonly isActive: boolean;
  /** True if members wait, and no supervisor will start them. Attach to the members. */
  readonly isStranded: boolean;
  /** If another machine has launched the group, `members` has only those that have started. This counts the others. */
  readonly notStarted: NotStarted;
  /** @internal */
  readonly deleted: DeletedMembers;
  /** @internal Active runs of this name and project that are no members, because the code has changed since they began. */
  readonly outdated: readonly RunOverview[];
}

export interface GroupMember {
  /** The run that has the member's result, or is working on it. */
  readonly run: RunOverview;
  /** A trial's values. Secrets are masked. */
  readonly values: TrialValues;
  /** The cost of `run` and of the member's earlier attempts. */
  readonly cost: bigint;
}

export type TrialRun = InternalOverview & { readonly record: RunRecord & { readonly trial: Trial } };

export const isTrialRun = (run: InternalOverview): run is TrialRun => run.record?.trial !== undefined;

/** When a command last asked for a run, in Unix milliseconds. A repeated sweep asks for the trials that it keeps. */
export const lastSubmittedAt = ({ record, orderedAt }: InternalOverview): number =>
  record?.trial?.submittedAt ?? record?.createdAt ?? orderedAt * 1000;

export const newestFirst = (one: InternalOverview, other: InternalOverview): number =>
  lastSubmittedAt(other) - lastSubmittedAt(one);

const totalCostOf = (items: readonly { readonly cost: bigint }[]): bigint =>
  items.reduce((sum, { cost }) => sum + cost, 0n);

const NAME_ORDER = new Intl.Collator("en", { numeric: true });

const seatOf = ({ record }: InternalOverview): number => record?.trial?.replica?.seat ?? 0;

/** Combines the runs of one group into its members, in the order of their numbers. `all` may include its deleted runs. */
export function groupOf(
  name: string,
  all: readonly InternalOverview[],
  valuesOf: (run: RunOverview) => TrialValues = ({ local }) => local?.trial?.values ?? {},
  id?: string,
): RunGroup {
  const runs = all.filter(({ record }) => !record?.deletion);
  // Up to release 0.5.0, a name could get other values.
  const keyOf = (run: InternalOverview): string =>
    [run.name, ...describeTrial(valuesOf(run)).toLowerCase().split(" ").sort()].join(" ");
  const members = [...Map.groupBy(runs.toSorted(newestFirst), keyOf).values()]
    .map((attempts): GroupMember => {
      const run = attempts.find(({ isActive }) => isActive) ?? (attempts[0] as InternalOverview);
      return { run, values: valuesOf(run), cost: totalCostOf(attempts) };
    })
    .sort(
      ({ run: one }, { run: other }) =>
        seatOf(one) - seatOf(other) || NAME_ORDER.compare(one.name, other.name),
    );
  const isActive = runs.some((run) => run.isActive);
  const lead = members.find(({ run }) => isLead(recordIn(run)))?.run;
  const trial = runs.find(isTrialRun)?.record.trial;
  const known = { id: id ?? trial?.sweepId ?? name, kind: kindOf(trial ?? {}) };
  const deleted = deletedMembersOf(all, known.id, runs);
  return {
    ...known,
    name,
    members,
    ...(lead && { lead }),
    cost: totalCostOf(members) + deleted.cost,
    isActive,
    isStranded: runs.some(({ isStranded }) => isStranded),
    notStarted: notStartedOf(all, known.id),
    deleted,
    outdated: [],
  };
}

/** Returns the states of the members that have no run here: the deleted ones, and those that another machine has not started. */
export function absentStatesOf({
  deleted,
  notStarted,
}: Pick<RunGroup, "deleted" | "notStarted">): TrialState[] {
  const state = notStarted.isStopped ? "stopped" : "waiting";
  return [...deleted.ends.map((kind) => trialStateOf("ended", kind)), ...Array(notStarted.count).fill(state)];
}

/** Throws `WRONG_STATE` if another machine may still start members, which a deletion would leave behind. */
export function requireNoneToStart({ name, notStarted }: RunGroup): void {
  if (!mayStartMore(notStarted)) return;
  throw new DekuperError(
    "WRONG_STATE",
    `Another machine may still start runs of ${name}, so nothing was deleted.`,
    {
      details: { run: name },
      hint: `Stop it first: \`dekuper stop ${name}\`.`,
    },
  );
}

export const isInSameGroup = ({ record: one }: TrialRun, { record: other }: TrialRun): boolean =>
  one.trial.sweepId === other.trial.sweepId;

/** Returns the trials that a project has run under a sweep's name, newest first. */
export const trialsNamed = (
  runs: readonly InternalOverview[],
  name: string,
  origin: RunRecord["origin"],
): TrialRun[] =>
  runs
    .filter(isTrialRun)
    .filter(
      ({ record }) => record.trial.sweep === name && !isRemote(record) && belongsToProject(record, origin),
    )
    .sort(newestFirst);

/** Returns the newest group of this name in each project. */
function groupsNamed(runs: readonly InternalOverview[], name: string): RunGroup[] {
  const named = runs.filter(({ sweep }) => sweep === name).filter(isTrialRun);
  const projects = new Map(
    named.flatMap(({ record: { trial } }) =>
      trial.submission ? [[trial.sweepId, trial.submission.project]] : [],
    ),
  );
  const deleted = runs.filter(({ record }) => record?.deletion?.group === name);
  const byProject = Map.groupBy(named.sort(newestFirst), ({ allowance, record: { origin, trial } }) =>
    [allowance, origin.project ?? origin.startedIn ?? projects.get(trial.sweepId)].join("\0"),
  );
  return [...byProject.values()].map((trials) => {
    const isMember = (run: TrialRun): boolean => isInSameGroup(trials[0] as TrialRun, run);
    const outdated = trials.filter((run) => run.isActive && !isMember(run));
    return { ...groupOf(name, [...trials.filter(isMember), ...deleted]), outdated };
  });
}

/** Tells whether a run answers to a name. The run that represents a group answers to the group's. */
export type NameMatcher = (run: InternalOverview, name: string) => boolean;

/**
 * Resolves a name that may mean a run or a group. Each group competes through one of its members, so `pick` applies one rule
 * to both. Within a project, the newer of the two is meant, unless only the older one is still working.
 */
export function pickRunOrGroup(
  runs: readonly InternalOverview[],
  text: string,
  pick: (candidates: readonly InternalOverview[], isCalled: NameMatcher) => InternalOverview,
  isEligible: (group: RunGroup) => boolean = () => true,
): RunOverview | RunGroup {
  const name = text.slice(text.indexOf("/") + 1);
  const groups = new Map<InternalOverview, RunGroup>();
  const times = new Map<InternalOverview, number>();
  for (const group of groupsNamed(runs, name).filter(isEligible)) {
    const members = group.members.map(({ run }) => run).sort(newestFirst) as [InternalOverview];
    const member = [...members, ...group.outdated].find(({ isActive }) => isActive) ?? members[0];
    groups.set(member, group);
    times.set(member, lastSubmittedAt(members[0]));
  }
  if (groups.size === 0) return pick(runs, hasName);
  const timeOf = (run: InternalOverview): number => times.get(run) ?? lastSubmittedAt(run);
  const isWorking = ({ isActive, phase }: InternalOverview): boolean => isActive && phase !== "warm";
  const supersedes = (newer: InternalOverview, older: InternalOverview): boolean =>
    groups.has(newer) !== groups.has(older) &&
    newer.allowance === older.allowance &&
    newer.record !== undefined &&
    older.record !== undefined &&
    belongsToProject(older.record, newer.record.origin) &&
    timeOf(newer) > timeOf(older) &&
    (isWorking(newer) || !isWorking(older));
  const called = [...groups.keys(), ...runs.filter((run) => run.name === name && run.isListed)];
  const hidden = new Set(called.filter((older) => called.some((newer) => supersedes(newer, older))));
  const startOf = (run: InternalOverview): number => times.get(run) ?? run.startedAt * 1000;
  const picked = pick(
    runs.filter((run) => !hidden.has(run)).sort((one, other) => startOf(other) - startOf(one)),
    (run, wanted) => (groups.has(run) ? wanted === name : hasName(run, wanted)),
  );
  return groups.get(picked) ?? picked;
}

export const isGroup = (found: RunOverview | RunGroup): found is RunGroup => "members" in found;

/** The error for a name that means a group, where a single run is needed. */
export function singleRunNeededError({ id, name, members, lead }: RunGroup): DekuperError {
  const labels = members.map(({ run, values }) =>
    lead ? run.name : `${run.name} (${describeTrial(values)})`,
  );
  return new DekuperError(
    "NOT_FOUND",
    `${name} ${lead ? "has roles" : "is a sweep"}, and this needs a single run.`,
    {
      details: { run: name, group: id },
      hint: `Name one of its ${lead ? "members" : "trials"}: ${formatPathList(labels, 8)}.`,
    },
  );
}
