import { wholeStatus } from "@dekuper/client";
import { KEPT_SECONDS, type ResultStatement } from "@dekuper/protocol";
import { skipToken, useQueries, useQuery } from "@tanstack/react-query";
import { useEffect } from "react";
import type { Hex } from "viem";
import type { Client } from "../market/client.ts";
import type { PaidRun } from "../market/paid-runs.ts";
import { useClient } from "../market/use-client.ts";
import { keepEndReason } from "../watch/end-reasons.ts";
import { endings, failedRank, type Summary, summaries } from "../watch/run-view.ts";
import { useWatches } from "../watch/watches-provider.tsx";

const ANSWER_MS = 10_000;

async function readEnding(
  { links }: Client,
  { taskId, leases, endedAt = 0 }: PaidRun,
): Promise<ResultStatement | null> {
  const kept = await endings.get(taskId);
  if (kept !== undefined || Date.now() / 1000 - endedAt > KEPT_SECONDS) return kept ?? null;
  const asked = leases.map(({ node, taskId, index }) =>
    links.ask(node, "status", { taskId, index }, AbortSignal.timeout(ANSWER_MS)),
  );
  const { result, ended } = wholeStatus(await Promise.all(asked)) ?? {};
  keepEndReason(taskId, ended);
  if (result !== undefined) await endings.put(taskId, result.statement);
  return result?.statement ?? null;
}

/** Returns how a run ended, from this browser's storage or else from its provider. */
export function useEnding(run: PaidRun, isWanted: boolean): ResultStatement | undefined {
  const client = useClient();
  const { data } = useQuery({
    queryKey: ["ending", run.taskId],
    queryFn: client && isWanted && run.state === "completed" ? () => readEnding(client, run) : skipToken,
    staleTime: Number.POSITIVE_INFINITY,
    refetchInterval: ({ state }) => state.data === null && state.dataUpdateCount < 5 && 5_000, // the chain may know the end first
  });
  return data ?? undefined;
}

/** Returns the newest curves of some runs. With `asks`, it follows those of which this browser knows nothing. */
export function useSummaries(runs: readonly PaidRun[], asks: boolean): (Summary | undefined)[] {
  const watches = useWatches();
  const kept = useQueries({
    queries: runs.map(({ taskId }) => ({
      queryKey: ["summary", taskId],
      queryFn: async () => (await summaries.get(taskId)) ?? null,
    })),
  });
  // One after the other, because each brings its log.
  const next: Hex | undefined = runs.find(({ taskId, state }, at) => {
    const { isSettled, error } = watches?.(taskId).view ?? {};
    return asks && state !== "running" && kept[at]?.data === null && !isSettled && error === undefined;
  })?.taskId;
  useEffect(() => void (next && watches?.(next).follow()), [watches, next]);
  return runs.map(({ taskId }, at) => {
    const view = watches?.(taskId).view;
    return view?.status
      ? { figures: view.figures, lastLine: view.log.newest(failedRank(view.status)) }
      : (kept[at]?.data ?? undefined);
  });
}
