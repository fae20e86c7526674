import type { RunOverview } from "@dekuper/client";
import { findResumedIn, type Training, trainingOf } from "@dekuper/client/internal/progress";
import type { RunNote } from "@dekuper/protocol";
import { skipToken, useQueries, useQuery } from "@tanstack/react-query";
import { useMemo } from "react";
import { joinMetrics, type MetricCurves } from "../watch/figures.ts";
import { type EarlierMetrics, loadEarlierMetrics, loadRunNote, loadTrainingRuns } from "../watch/lineage.ts";
import { idOf } from "../watch/run-states.ts";
import { useListedRuns } from "./run-queries.ts";
import { useSupervision } from "./supervision-provider.tsx";

const RETRY_DELAY_MS = 5_000;
const INCOMPLETE_REFETCH_MS = 60_000;

/** Returns a run's settings and origin. Undefined while they are loading, and for another account's run. */
export function useRunNote(run: RunOverview): RunNote | undefined {
  const supervision = useSupervision();
  const dekuper = supervision?.accessOf(run.consumer) && supervision.dekuper;
  const { data } = useQuery({
    queryKey: ["note", idOf(run), run.tasks.length, dekuper !== undefined],
    queryFn: dekuper ? () => loadRunNote(dekuper, run) : skipToken,
    staleTime: Number.POSITIVE_INFINITY,
    // The node receives the note only after the order, so poll until it is there.
    refetchInterval: ({ state }) =>
      run.isActive && !state.data && state.dataUpdateCount < 20 && RETRY_DELAY_MS,
  });
  return data ?? undefined;
}

/** Returns the training that ends with a run. Undefined while it is loading, and unless the run resumes another. */
export function useTraining(run: RunOverview): Training | undefined {
  const dekuper = useSupervision()?.dekuper;
  const { data: all = [] } = useListedRuns();
  const note = useRunNote(run);
  const parent = findResumedIn(all, { run, note });
  // The earlier run may be deleted, and then no list has it.
  const resumes = run.local?.resumes ?? note?.resumes;
  const { data } = useQuery({
    queryKey: ["training", idOf(run), resumes, parent && idOf(parent)],
    queryFn: dekuper && resumes ? () => loadTrainingRuns(dekuper, all, run) : skipToken,
    staleTime: Number.POSITIVE_INFINITY,
    structuralSharing: false,
  });
  // The settings never change, but costs and states do.
  const current = (old: RunOverview) => [run, ...all].find((one) => idOf(one) === idOf(old)) ?? old;
  return data && data.length > 1
    ? trainingOf(data.map((one) => ({ ...one, run: current(one.run) })))
    : undefined;
}

/** Returns each run's metrics and usage from before its current provider. They are reloaded when `stage` changes. */
export function useEarlierMetrics(runs: readonly RunOverview[], stage = ""): (EarlierMetrics | undefined)[] {
  const dekuper = useSupervision()?.dekuper;
  const { data: all, isPending } = useListedRuns();
  return useQueries({
    queries: runs.map((run) => ({
      queryKey: ["earlier", idOf(run), run.tasks.length, stage],
      queryFn: dekuper && all && !isPending ? () => loadEarlierMetrics(dekuper, all, run) : skipToken,
      staleTime: Number.POSITIVE_INFINITY,
      structuralSharing: false,
      refetchInterval: ({ state }: { state: { data?: EarlierMetrics | undefined } }) =>
        state.data?.isWhole === false && INCOMPLETE_REFETCH_MS,
    })),
  }).map(({ data }) => data);
}

/** Returns a run's metrics from the first training step onwards, and the data from before its current provider. */
export function useFullMetrics(
  run: RunOverview,
  own: MetricCurves,
): { figures: MetricCurves; earlier: EarlierMetrics | undefined } {
  const [earlier] = useEarlierMetrics([run], useRunNote(run) ? "noted" : "");
  const figures = useMemo(() => (earlier ? joinMetrics(earlier.figures, own) : own), [earlier, own]);
  return { figures, earlier };
}
