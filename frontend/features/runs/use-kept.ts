import { type RunOverview, wholeStatus } from "@dekuper/client";
import { KEPT_SECONDS } from "@dekuper/protocol";
import { skipToken, useQueries, useQuery } from "@tanstack/react-query";
import { useEffect } from "react";
import { releasedReasonOf } from "../storage/released-records.ts";
import type { Access } from "../supervisor/access.ts";
import { idOf } from "../supervisor/run-states.ts";
import { useAccess, useSupervision } from "../supervisor/supervision-provider.tsx";
import { type End, endings, endOf, failedRank, type Summary, summaries } from "../watch/run-view.ts";

const ANSWER_MS = 10_000;

async function readEnding({ links }: Access, run: RunOverview): Promise<End | null> {
  const { taskId, leases, endedAt = 0 } = run;
  const kept = await endings.get(idOf(run));
  if (kept) return endOf({ result: { statement: kept }, ended: kept.ended ?? releasedReasonOf(taskId) });
  if (Date.now() / 1000 - endedAt > KEPT_SECONDS) return null;
  const asked = leases.map(({ node, taskId, index }) =>
    links.ask(node, "status", { taskId, index }, AbortSignal.timeout(ANSWER_MS)),
  );
  const { result, ended } = wholeStatus(await Promise.all(asked)) ?? {};
  if (result === undefined) return null;
  await endings.put(idOf(run), { ...result.statement, ended });
  return endOf({ result, ended });
}

/** Returns how a run ended whose record does not say so, from this browser's storage or else from its provider. */
export function useEnding(run: RunOverview, isWanted: boolean): End | undefined {
  const access = useAccess(run);
  const isUnknown = run.state === "completed" && run.phase === "ended" && !run.end?.words;
  const { data } = useQuery({
    queryKey: ["ending", idOf(run)],
    queryFn: access && isWanted && isUnknown ? () => readEnding(access, run) : skipToken,
    staleTime: Number.POSITIVE_INFINITY,
    refetchInterval: ({ state }) => state.data === null && state.dataUpdateCount < 5 && 5_000, // the chain may know the end first
  });
  return data ?? undefined;
}

/** Returns the newest curves of some runs. With `asks`, it follows those of which this browser knows nothing. */
export function useSummaries(runs: readonly RunOverview[], asks: boolean): (Summary | undefined)[] {
  const supervision = useSupervision();
  const kept = useQueries({
    queries: runs.map(idOf).map((id) => ({
      queryKey: ["summary", id],
      queryFn: async () => (await summaries.get(id)) ?? null,
    })),
  });
  // One after the other, because each brings its log.
  const watches = runs.map((run) => supervision?.watchOf(run));
  const next = watches.find((watch, at) => {
    const { isSettled, error } = watch?.view ?? {};
    return asks && !runs[at]?.isActive && kept[at]?.data === null && !isSettled && error === undefined;
  });
  useEffect(() => next?.follow(), [next]);
  return watches.map((watch, at) => {
    const view = watch?.view;
    return view?.status
      ? { figures: view.figures, lastLine: view.log.newest(failedRank(view.status)) }
      : (kept[at]?.data ?? undefined);
  });
}
