/**
 * Gathers the curves of the runs that a run resumes and of the providers that it has left, so that charts can show the whole
 * training. The SDK traces the runs, and this module caches what it reads of them.
 */
import type { Dekuper, RunOverview } from "@dekuper/client";
import {
  findResumedIn,
  findRunByOrder,
  isDeletedRun,
  type TrainingRun,
  traceTraining,
} from "@dekuper/client/internal/progress";
import type { RunNote, Usage } from "@dekuper/protocol";
import { entryOf, metricsEntryOf, persistEntry, updateEntryInMemory } from "./entries.ts";
import { joinMetrics, type MetricCurves } from "./figures.ts";
import { idOf } from "./run-states.ts";
import { orderKey, readSummary, type Summary, summaries } from "./summaries.ts";
import { readUsage } from "./usage.ts";

const REQUEST_TIMEOUT_MS = 20_000;

/** Returns a run's note (its settings and origin). For a run that has ended, the provider is asked only once. */
export async function loadRunNote(dekuper: Dekuper, run: RunOverview): Promise<RunNote | null> {
  const [id, isOwn] = [idOf(run), run.local?.launched !== undefined];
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
  if (summary) await persistEntry(id, { ...metricsEntryOf(summary.figures), lastLine: summary.lastLine });
  return summary;
}

/** Returns a run and those that it resumes, oldest first, with their settings. */
export const loadTrainingRuns = (
  dekuper: Dekuper,
  runs: readonly RunOverview[],
  last: RunOverview,
): Promise<TrainingRun[]> =>
  traceTraining(
    last,
    (run) => loadRunNote(dekuper, run),
    (later) => findResumedIn(runs, later) ?? dekuper.read(later.run).deletedResumed(later.note),
  );

/** A run's metrics and resource usage from before its current provider. */
export interface EarlierMetrics {
  /** The metrics from the runs that it resumes and from its former providers. */
  readonly figures: MetricCurves;
  /** The resource usage at the run's former providers. */
  readonly usage: readonly Usage[];
  /** False if a provider's data could not be read. */
  readonly isWhole: boolean;
}

const missing = (): undefined => undefined;

const formerLeasesOf = (runs: readonly RunOverview[], note: TrainingRun["note"]) =>
  (note?.former ?? []).flatMap(
    (order) => findRunByOrder(runs, order)?.tasks.find(({ taskId }) => taskId === order)?.leases[0] ?? [],
  );

/** Reads a run's metrics at each provider that it has left. Undefined stands for one that could not be read. */
const readFormerParts = (dekuper: Dekuper, runs: readonly RunOverview[], { run, note }: TrainingRun) =>
  formerLeasesOf(runs, note).map((lease) =>
    readSummary(dekuper.read(run).access, orderKey(lease), { ...lease, leases: [lease] }).catch(missing),
  );

const joinParts = (parts: readonly (Pick<Summary, "figures"> | undefined)[]): MetricCurves =>
  parts.flatMap((part) => part?.figures ?? []).reduce(joinMetrics, new Map());

/** Returns what the charts of later runs show of a run, so that this can outlive its deletion. */
export async function loadShownCurves(dekuper: Dekuper, run: RunOverview): Promise<MetricCurves> {
  const note = await loadRunNote(dekuper, run).catch(missing);
  const parts = [...readFormerParts(dekuper, [run], { run, note }), summaryOf(dekuper, run).catch(missing)];
  return joinParts(await Promise.all(parts));
}

/** Loads the metrics and usage from before a run's current provider. */
export async function loadEarlierMetrics(
  dekuper: Dekuper,
  runs: readonly RunOverview[],
  last: RunOverview,
): Promise<EarlierMetrics> {
  const training = await loadTrainingRuns(dekuper, runs, last);
  const reading = training.flatMap(({ run, note }): Promise<Pick<Summary, "figures"> | undefined>[] => {
    if (isDeletedRun(run))
      return [
        dekuper
          .read(run)
          .metrics()
          .then((figures) => ({ figures })),
      ];
    const former = readFormerParts(dekuper, runs, { run, note });
    return run === last ? former : [...former, summaryOf(dekuper, run).catch(missing)];
  });
  const [usage, parts] = await Promise.all([
    Promise.all(
      formerLeasesOf(runs, training.at(-1)?.note).map((lease) =>
        readUsage(dekuper.read(last).access, idOf(last), lease),
      ),
    ),
    Promise.all(reading),
  ]);
  return {
    figures: joinParts(parts),
    usage: usage.filter((one) => one !== undefined),
    isWhole: parts.every(Boolean) && training.slice(0, -1).every(({ note }) => note !== undefined),
  };
}
