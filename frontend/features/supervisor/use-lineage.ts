import type { RunOverview } from "@dekuper/client";
import type { RunNote } from "@dekuper/protocol/internal";
import { skipToken, useQueries, useQuery } from "@tanstack/react-query";
import { useMemo } from "react";
import { type Figures, joinedFigures } from "../watch/figures.ts";
import { type Earlier, earlierOf, noteOf } from "../watch/lineage.ts";
import { idOf } from "../watch/run-states.ts";
import { useListedRuns } from "./run-queries.ts";
import { useSupervision } from "./supervision-provider.tsx";

const RETRY_DELAY_MS = 5_000;
const SILENT_MS = 60_000;

/** Returns a run's settings and origin. Undefined while they are loading, and for another account's run. */
export function useNote(run: RunOverview): RunNote | undefined {
  const supervision = useSupervision();
  const dekuper = supervision?.accessOf(run.consumer) && supervision.dekuper;
  const { data } = useQuery({
    queryKey: ["note", idOf(run), run.tasks.length, dekuper !== undefined],
    queryFn: dekuper ? () => noteOf(dekuper, run) : skipToken,
    staleTime: Number.POSITIVE_INFINITY,
    // The node receives the note only after the order, so poll until it is there.
    refetchInterval: ({ state }) =>
      run.isActive && !state.data && state.dataUpdateCount < 20 && RETRY_DELAY_MS,
  });
  return data ?? undefined;
}

/** Returns each run's metrics and usage from before its current provider. They are reloaded when `stage` changes. */
export function useEarlier(runs: readonly RunOverview[], stage = ""): (Earlier | undefined)[] {
  const dekuper = useSupervision()?.dekuper;
  const { data: all, isPending } = useListedRuns();
  return useQueries({
    queries: runs.map((run) => ({
      queryKey: ["earlier", idOf(run), run.tasks.length, stage],
      queryFn: dekuper && all && !isPending ? () => earlierOf(dekuper, all, run) : skipToken,
      staleTime: Number.POSITIVE_INFINITY,
      structuralSharing: false,
      refetchInterval: ({ state }: { state: { data?: Earlier | undefined } }) =>
        state.data?.isWhole === false && SILENT_MS,
    })),
  }).map(({ data }) => data);
}

/** Returns a run's metrics from the first training step onwards, and the data from before its current provider. */
export function useWholeFigures(
  run: RunOverview,
  own: Figures,
): { figures: Figures; earlier: Earlier | undefined } {
  const [earlier] = useEarlier([run], useNote(run) ? "noted" : "");
  const figures = useMemo(() => (earlier ? joinedFigures(earlier.figures, own) : own), [earlier, own]);
  return { figures, earlier };
}
