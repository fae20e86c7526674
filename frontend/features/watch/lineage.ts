/**
 * Traces a run back through the runs that it resumes and the providers that it has left, so that charts can show the whole
 * training. The chain of predecessors comes from each run's note, which holds its settings and origin.
 */
import type { Dekuper, RunOverview } from "@dekuper/client";
import type { TrainingRun } from "@dekuper/client/internal/progress";
import type { RunNote, Usage } from "@dekuper/protocol";
import type { Hex } from "viem";
import { entryOf, lastPointsOf, persistEntry, updateEntryInMemory } from "./entries.ts";
import { joinMetrics, type MetricCurves } from "./figures.ts";
import { idOf } from "./run-states.ts";
import { orderKey, readSummary, type Summary, summaries } from "./summaries.ts";
import { readUsage } from "./usage.ts";

const REQUEST_TIMEOUT_MS = 20_000;

/** Returns a run's note (its settings and origin). For a run that has ended, the provider is asked only once. */
export async function loadRunNote(dekuper: Dekuper, run: RunOverview): Promise<RunNote | null> {
  const [id, isOwn] = [idOf(run), run.record?.run !== undefined];
  const { note: known } = await entryOf(id);
  if (!isOwn && !run.isActive && known !== undefined) return known;
  const note = (await dekuper.read(run, AbortSignal.timeout(REQUEST_TIMEOUT_MS)).note()) ?? null;
  if (isOwn || run.isActive) updateEntryInMemory(id, { note: note ?? undefined });
  else await persistEntry(id, { note });
  return note;
}

/** Calls `readSummary` for a whole run, and saves the last metric values and log line for the run list. */
export async function summaryOf(
  dekuper: Dekuper,
  run: RunOverview,
  mostBytes?: number,
): Promise<Summary | undefined> {
  const id = idOf(run);
  // If a later run has reused the machine, the provider's log belongs to that run.
  const summary = await (run.isSuperseded
    ? summaries.get(id)
    : readSummary(dekuper.read(run).access, id, run, mostBytes));
  if (summary) await persistEntry(id, { last: lastPointsOf(summary.figures), lastLine: summary.lastLine });
  return summary;
}

export function findRunByOrder(
  runs: readonly RunOverview[],
  order: Hex | undefined,
): RunOverview | undefined {
  return runs.find(({ tasks }) => tasks.some(({ taskId }) => taskId === order));
}

/** Finds the run that a run resumes. Runs on one kept machine share their order, so only a record tells them apart. */
export function parentOf(runs: readonly RunOverview[], run: RunOverview, note: RunNote | null | undefined) {
  const recorded = run.record?.resumes;
  const parent =
    (recorded && runs.find((one) => idOf(one) === recorded)) || findRunByOrder(runs, note?.resumes);
  return parent && idOf(parent) !== idOf(run) ? parent : undefined;
}

/** Returns a run and those that it resumes, oldest first, with their settings. */
export async function loadTrainingRuns(
  dekuper: Dekuper,
  runs: readonly RunOverview[],
  last: RunOverview,
): Promise<TrainingRun[]> {
  const found: TrainingRun[] = [];
  let run: RunOverview | undefined = last;
  while (run !== undefined && !found.some((later) => later.run.id === run?.id)) {
    // A run whose provider is silent is listed without its settings.
    const note: RunNote | null | undefined = await loadRunNote(dekuper, run).catch(() => undefined);
    found.unshift({ run, note });
    run = parentOf(runs, run, note);
  }
  return found;
}

/** A run's metrics and resource usage from before its current provider. */
export interface EarlierMetrics {
  /** The metrics from the runs that it resumes and from its former providers. */
  readonly figures: MetricCurves;
  /** The resource usage at the run's former providers. */
  readonly usage: readonly Usage[];
  /** False if a provider's data could not be read. */
  readonly isWhole: boolean;
}

/**
 * Loads the metrics and usage from before a run's current provider. `later` lists the runs already visited, which prevents
 * a cycle: a note can claim to resume any run.
 */
export async function loadEarlierMetrics(
  dekuper: Dekuper,
  runs: readonly RunOverview[],
  run: RunOverview,
  later: readonly RunOverview[] = [],
): Promise<EarlierMetrics> {
  const access = dekuper.read(run).access;
  const missing = (): undefined => undefined;
  const note = await loadRunNote(dekuper, run).catch(missing);
  const found = parentOf(runs, run, note);
  const parent = found && !later.some((one) => idOf(one) === idOf(found)) ? found : undefined;
  const former = (note?.former ?? []).flatMap(
    (order) => findRunByOrder(runs, order)?.tasks.find(({ taskId }) => taskId === order)?.leases[0] ?? [],
  );
  const [usage, ...parts] = await Promise.all([
    Promise.all(later.length > 0 ? [] : former.map((lease) => readUsage(access, idOf(run), lease))),
    ...(parent
      ? [
          loadEarlierMetrics(dekuper, runs, parent, [...later, run]),
          summaryOf(dekuper, parent).catch(missing),
        ]
      : []),
    ...former.map((lease) =>
      readSummary(access, orderKey(lease), { ...lease, leases: [lease] }).catch(missing),
    ),
  ]);
  return {
    figures: parts.flatMap((part) => part?.figures ?? []).reduce(joinMetrics, new Map()),
    usage: usage.filter((one) => one !== undefined),
    isWhole:
      (later.length === 0 || note !== undefined) &&
      parts.every((part) => part && !("isWhole" in part && !part.isWhole)),
  };
}
