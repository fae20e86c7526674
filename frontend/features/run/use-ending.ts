"use client";

import { type RunSummary, wholeStatus } from "@dekuper/client";
import type { ResultStatement } from "@dekuper/protocol";
import { useQuery } from "@tanstack/react-query";
import { useLinks } from "../peers/links-provider.tsx";
import { keepEndReason } from "../watch/end-reasons.ts";
import { endings } from "../watch/run-view.ts";

/** Returns how a run ended, from this browser's storage or else from its provider. */
export function useEnding({ taskId, leases, state }: RunSummary): ResultStatement | undefined {
  const links = useLinks();
  const { data } = useQuery({
    queryKey: ["ending", taskId],
    queryFn: async () => {
      const kept = await endings.get(taskId);
      if (kept !== undefined) return kept;
      const until = AbortSignal.timeout(10_000);
      const asked = leases.map(({ node, taskId, index }) =>
        links.ask(node, "status", { taskId, index }, until),
      );
      const { result, ended } = wholeStatus(await Promise.all(asked)) ?? {};
      keepEndReason(taskId, ended);
      if (result !== undefined) await endings.put(taskId, result.statement);
      return result?.statement ?? null;
    },
    enabled: state === "completed",
    staleTime: Number.POSITIVE_INFINITY,
    refetchInterval: ({ state }) => state.data === null && state.dataUpdateCount < 5 && 5_000, // the chain may know the end first
    retry: false,
  });
  return data ?? undefined;
}
