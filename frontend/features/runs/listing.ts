/**
 * Pure functions that filter and sort the run list. The trials of a sweep, like the members of a task with roles, are
 * grouped into one expandable row, which shows the result of the best trial or of the lead.
 */
import type { RunOverview } from "@dekuper/client";
import { mainMetricName } from "@dekuper/client/internal/progress";
import {
  absentStatesOf,
  type GroupMember,
  groupOf,
  mayStartMore,
  type NotStarted,
} from "@dekuper/client/internal/runs";
import {
  describeResult,
  describeTrial,
  parseTrialCode,
  type RankedTrial,
  type Ranking,
  type ReportedTrial,
  rankTrials,
  readGoal,
  type TrialTally,
  type TrialValues,
  tallyOf,
  trialStateOf,
} from "@dekuper/client/internal/tasks";
import type { RunListEntries, RunListEntry } from "../watch/entries.ts";
import { idOf } from "../watch/run-states.ts";

/** The sort order of the run list. `by` is `start`, `cost` or `metric NAME`. */
export interface SortOrder {
  readonly by: string;
  readonly isDescending: boolean;
}

export interface RunListOptions {
  readonly search: string;
  readonly state: "all" | "running" | "ended";
  readonly order: SortOrder;
  /** The ids of the sweeps that are expanded to show their runs. */
  readonly opened: ReadonlySet<string>;
  /** They still count towards their groups' totals and outcomes. */
  readonly deleted: readonly RunOverview[];
}

export type SweepTrial = RankedTrial<GroupMember & ReportedTrial>;

export interface Sweep {
  readonly id: string;
  readonly name: string;
  /** True for a task with roles, whose `trials` are its members. */
  readonly hasRoles: boolean;
  /** Best first, or the lead first. */
  readonly trials: readonly SweepTrial[];
  /** The runs of `trials`, followed by their earlier attempts. */
  readonly runs: readonly RunOverview[];
  readonly cost: bigint;
  /** Of all members, including those that are deleted or wait on another machine. */
  readonly tally: TrialTally;
  readonly size: number;
  readonly noun: "job" | "run";
  readonly notStarted: NotStarted;
  readonly deletedCount: number;
  /** True while a member runs, or may still start. */
  readonly canStop: boolean;
  /** Missing for a task with roles, and while the list is sorted by another metric. */
  readonly ranking?: Ranking<GroupMember & ReportedTrial> | undefined;
  readonly metric: string;
  /** The score or the mean of `best`, or the sweep's sort key if the list is sorted by another metric. */
  readonly value: number | undefined;
  readonly best: TrialValues | undefined;
  /** True if all trials with a value have the same one, so that none is the best. */
  readonly isTied: boolean;
  readonly diverged: number;
}

export type RunListRow = { readonly run: RunOverview; readonly isTrial?: true } | { readonly sweep: Sweep };

/** More curves than this cannot be told apart in one chart. */
const MAX_COMPARED_TRIALS = 50;

/** Returns the runs that a sweep's checkbox selects. */
export const comparedRunsOf = ({ runs }: Sweep): RunOverview[] =>
  runs.filter(({ tasks }) => tasks.length > 0).slice(0, MAX_COMPARED_TRIALS);

export const sortMetricOf = ({ by }: SortOrder): string | undefined => /^metric (.*)$/s.exec(by)?.[1];

export const lastMetricValue = (entry: RunListEntry | undefined, metric: string): number | undefined =>
  entry?.last?.get(metric)?.at(-1)?.value;

/** Returns the sorted names of all metrics that any of the runs has reported. */
export const metricNamesOf = (runs: readonly RunOverview[], entries: RunListEntries): string[] =>
  [...new Set(runs.flatMap((run) => [...(entries.get(idOf(run))?.last?.keys() ?? [])]))].sort();

/** Returns the default sort order for a column. For a metric, its name decides whether low or high values come first. */
export function defaultSortOrder(by: string): SortOrder {
  const metric = sortMetricOf({ by, isDescending: true });
  return { by, isDescending: metric === undefined || readGoal(metric).direction !== "min" };
}

/** Sorts items by a numeric key. Items with a missing or non-finite key, such as diverged runs, come last. */
function sortByKey<Item>(
  items: readonly Item[],
  keyOf: (item: Item) => number | undefined,
  { isDescending }: SortOrder,
): Item[] {
  const ranks = items.map((item) => {
    const key = keyOf(item) ?? Number.NaN;
    return { item, rank: Number.isFinite(key) ? (isDescending ? -key : key) : Number.MAX_VALUE };
  });
  return ranks.sort((one, other) => one.rank - other.rank).map(({ item }) => item);
}

/** What this browser knows is newer than the note, because a repeated sweep can take over an earlier trial. */
export const trialOf = (run: RunOverview, entries: RunListEntries) =>
  run.local?.trial ?? entries.get(idOf(run))?.note?.trial;

export function summarizeSweep(
  id: string,
  name: string,
  runs: readonly RunOverview[],
  entries: RunListEntries,
  deleted: readonly RunOverview[] = [],
): Sweep {
  const group = groupOf(name, [...runs, ...deleted], (run) => trialOf(run, entries)?.values ?? {}, id);
  const { members, cost } = group;
  // A line that was edited or removed is no part of its list.
  const isGone = ({ run: { local, isActive } }: GroupMember) =>
    local?.trial?.kind === "list" && local.trial.isDropped && !isActive;
  const trials = members
    .filter((member) => !isGone(member))
    .map((member) => {
      const { name, phase, local } = member.run;
      const { last = new Map(), end = member.run.end } = entries.get(idOf(member.run)) ?? {};
      const state = trialStateOf(phase, end?.kind);
      const known = { name, state, result: describeResult(state, end?.kind), endKind: end?.kind };
      return { ...member, ...known, figures: last, code: parseTrialCode(local?.trial?.code).version };
    });
  const isKnown = runs.some(({ local }) => local?.trial !== undefined);
  // Until the providers have listed its jobs, only the notes of the first ones show how large a group is.
  const { launches = 0 } = (!isKnown && runs[0] && entries.get(idOf(runs[0]))?.note?.trial?.submission) || {};
  const notStarted = isKnown
    ? group.notStarted
    : { count: Math.max(0, launches - trials.length), isStopped: false };
  const states = [...trials.map(({ state }) => state), ...absentStatesOf({ ...group, notStarted })];
  const tally = tallyOf(states);
  const deletedCount = group.deleted.ends.length;
  const shared = {
    ...{ id, name, cost, tally, notStarted, deletedCount },
    size: notStarted.submission
      ? Math.max(trials.length + deletedCount, notStarted.submission.size)
      : states.length,
    noun: "run" as Sweep["noun"],
    canStop:
      isKnown &&
      group.kind !== "roles" &&
      (mayStartMore(notStarted) || Boolean(tally.running ?? tally.waiting)),
  };
  const inOrder = (first: readonly GroupMember[]) => [...new Set([...first.map(({ run }) => run), ...runs])];
  const seatOf = ({ run }: GroupMember): number | undefined => trialOf(run, entries)?.replica?.seat;
  if (trials.some((trial) => seatOf(trial) !== undefined)) {
    const bySeat = (one: GroupMember, other: GroupMember) => (seatOf(one) ?? 0) - (seatOf(other) ?? 0);
    const metric = mainMetricName(trials.toSorted(bySeat)[0]?.figures ?? new Map()) ?? "";
    const seated = rankTrials(trials, `${metric}:last`).ranked.toSorted(bySeat);
    const result = { metric, value: seated[0]?.value, best: undefined, isTied: false, diverged: 0 };
    return { ...shared, hasRoles: true, trials: seated, runs: inOrder(seated), ...result };
  }
  const ranking = rankTrials(trials);
  const { metric, ranked, best, isTied, means } = ranking;
  return {
    ...{ ...shared, ranking, metric, isTied },
    noun: ranking.isRanked ? "run" : "job",
    hasRoles: false,
    trials: ranked,
    runs: inOrder(ranked),
    value: best || isTied ? (means[0]?.mean ?? (best ?? ranked[0])?.score) : undefined,
    best: best && means.length !== 1 ? (means[0] ?? best).values : undefined,
    diverged: ranked.filter(({ isDiverged }) => isDiverged).length,
  };
}

/**
 * Builds the list's rows from `runs`, which must be newest first. A sweep gets one row, in the position of its first run. Runs
 * that were never ordered get none, but count in their sweep's.
 */
export function runListRowsOf(
  runs: readonly RunOverview[],
  entries: RunListEntries,
  { search, state, order, opened, deleted }: RunListOptions,
): RunListRow[] {
  const [wanted, metric] = [search.trim().toLowerCase(), sortMetricOf(order)];
  const isShown = (run: RunOverview): boolean => {
    const { sweep = "", values = {} } = trialOf(run, entries) ?? {};
    const words = `${run.allowance ?? ""}/${run.name} ${sweep} ${describeTrial(values)}`.toLowerCase();
    const isFound = words.includes(wanted) || (wanted.startsWith("0x") && run.taskId.startsWith(wanted));
    return isFound && run.tasks.length > 0 && (state === "all" || run.isActive === (state === "running"));
  };
  // Sort by position rather than by time, so that runs started in the same second keep their order.
  const places = new Map(runs.map((run, at) => [run, -at]));
  const keyOf = (run: RunOverview): number | undefined =>
    metric !== undefined
      ? lastMetricValue(entries.get(idOf(run)), metric)
      : order.by === "cost"
        ? Number(run.cost)
        : places.get(run);
  const groups = [...Map.groupBy(runs, (run) => trialOf(run, entries)?.sweepId ?? run.id)].flatMap(
    ([id, all]) => {
      const shown = sortByKey(all.filter(isShown), keyOf, order);
      const key =
        order.by === "cost"
          ? all.reduce((sum, { cost }) => sum + Number(cost), 0)
          : shown[0] && keyOf(shown[0]);
      return shown[0] === undefined ? [] : { id, all, shown, first: shown[0], key };
    },
  );
  return sortByKey(groups, ({ key }) => key, order).flatMap(
    ({ id, all, shown, first, key }): RunListRow[] => {
      const trial = trialOf(first, entries);
      if (trial === undefined) return [{ run: first }];
      const sweep = summarizeSweep(id, trial.sweep, all, entries, deleted);
      const isAlone = trial.replica
        ? all.filter(({ tasks }) => tasks.length > 0).length === 1
        : all.length === 1 && sweep.size === 1;
      if (isAlone) return [{ run: first }];
      const trials = order.by === "start" ? sweep.runs.filter(isShown) : shown;
      return [
        {
          sweep:
            metric === undefined || metric === sweep.metric
              ? sweep
              : { ...sweep, ranking: undefined, metric, value: key, best: undefined, isTied: false },
        },
        ...(opened.has(id) ? trials.map((run) => ({ run, isTrial: true as const })) : []),
      ];
    },
  );
}
