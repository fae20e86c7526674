/**
 * Pure functions that filter and sort the run list. The trials of a sweep, like the members of a task with roles, are
 * grouped into one expandable row, which shows the result of the best trial or of the lead.
 */
import type { RunOverview } from "@dekuper/client";
import { mainMetricName } from "@dekuper/client/internal/progress";
import { type GroupMember, groupOf } from "@dekuper/client/internal/runs";
import { describeTrial, rankTrials, type TrialValues } from "@dekuper/client/internal/tasks";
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
}

export interface SweepTrial extends GroupMember {
  /** Its last value of the sweep's metric. */
  readonly value: number | undefined;
}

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
  readonly metric: string;
  /** The best run's value of `metric`, or the sweep's sort key if the list is sorted by another metric. */
  readonly value: number | undefined;
  readonly best: TrialValues | undefined;
  /** True if all trials with a value have the same one, so that none is the best. */
  readonly isTied: boolean;
  readonly diverged: number;
}

export type RunListRow = { readonly run: RunOverview; readonly isTrial?: true } | { readonly sweep: Sweep };

export const sortMetricOf = ({ by }: SortOrder): string | undefined => /^metric (.*)$/s.exec(by)?.[1];

export const lastMetricValue = (entry: RunListEntry | undefined, metric: string): number | undefined =>
  entry?.last?.get(metric)?.at(-1)?.value;

/** Returns the sorted names of all metrics that any of the runs has reported. */
export const metricNamesOf = (runs: readonly RunOverview[], entries: RunListEntries): string[] =>
  [...new Set(runs.flatMap((run) => [...(entries.get(idOf(run))?.last?.keys() ?? [])]))].sort();

/** Returns the default sort order for a column. For a metric, its name decides whether low or high values come first. */
export function defaultSortOrder(by: string): SortOrder {
  const metric = sortMetricOf({ by, isDescending: true });
  return { by, isDescending: metric === undefined || rankTrials([], metric).direction !== "min" };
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
): Sweep {
  const { members, cost } = groupOf(name, runs, (run) => trialOf(run, entries)?.values ?? {});
  const trials = members.map((member) => {
    const { last = new Map(), end } = entries.get(idOf(member.run)) ?? {};
    return { ...member, figures: last, endKind: (end ?? member.run.end)?.kind };
  });
  const seatOf = ({ run }: GroupMember): number | undefined => trialOf(run, entries)?.replica?.seat;
  if (trials.some((trial) => seatOf(trial) !== undefined)) {
    const seated = trials.toSorted((one, other) => (seatOf(one) ?? 0) - (seatOf(other) ?? 0));
    const metric = mainMetricName(seated[0]?.figures ?? new Map()) ?? "";
    const valued = seated.map((one) => ({
      ...one,
      value: lastMetricValue(entries.get(idOf(one.run)), metric),
    }));
    const ordered = [...new Set([...valued.map(({ run }) => run), ...runs])];
    const result = { metric, value: valued[0]?.value, best: undefined, isTied: false, diverged: 0 };
    return { id, name, hasRoles: true, trials: valued, runs: ordered, cost, ...result };
  }
  const { metric, ranked, best, isTied } = rankTrials(trials);
  const diverged = ranked.filter(({ isDiverged }) => isDiverged).length;
  return {
    id,
    name,
    hasRoles: false,
    trials: ranked,
    runs: [...new Set([...ranked.map(({ run }) => run), ...runs])],
    cost,
    metric,
    value: (isTied ? ranked[0] : best)?.value,
    best: best?.values,
    isTied,
    diverged,
  };
}

/** Builds the list's rows from `runs`, which must be newest first. A sweep gets one row, in the position of its first run. */
export function runListRowsOf(
  runs: readonly RunOverview[],
  entries: RunListEntries,
  { search, state, order, opened }: RunListOptions,
): RunListRow[] {
  const [wanted, metric] = [search.trim().toLowerCase(), sortMetricOf(order)];
  const isShown = (run: RunOverview): boolean => {
    const { sweep = "", values = {} } = trialOf(run, entries) ?? {};
    const words = `${run.allowance ?? ""}/${run.name} ${sweep} ${describeTrial(values)}`.toLowerCase();
    const isFound = words.includes(wanted) || (wanted.startsWith("0x") && run.taskId.startsWith(wanted));
    return isFound && (state === "all" || run.isActive === (state === "running"));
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
      if (all.length === 1) return [{ run: first }];
      const sweep = summarizeSweep(id, trialOf(first, entries)?.sweep ?? first.name, all, entries);
      const trials = order.by === "start" ? sweep.runs.filter(isShown) : shown;
      return [
        {
          sweep:
            metric === undefined || metric === sweep.metric
              ? sweep
              : { ...sweep, metric, value: key, best: undefined, isTied: false },
        },
        ...(opened.has(id) ? trials.map((run) => ({ run, isTrial: true as const })) : []),
      ];
    },
  );
}
