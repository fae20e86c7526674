import type { RunOverview } from "@dekuper/client";
import type { differencesOf } from "@dekuper/client/internal/runs";
import { skipToken, type UseQueryOptions, useQueries } from "@tanstack/react-query";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { idOf } from "../watch/run-states.ts";

export type RunProvenance = Parameters<typeof differencesOf>[0];

/** Returns what each run ran. Only the browser that ordered a run has the digests of its files. */
export function useProvenances(runs: readonly RunOverview[]): (RunProvenance | undefined)[] {
  const supervision = useSupervision();
  const queries = runs.map((run): UseQueryOptions<RunProvenance | null> => {
    const dekuper = supervision?.accessOf(run.consumer) && supervision.dekuper;
    return {
      // The packages are known once the run has ended.
      queryKey: ["provenance", idOf(run), run.phase, dekuper !== undefined],
      queryFn: dekuper
        ? async () => (await dekuper.read(run).provenance({ withTask: true })) ?? null
        : skipToken,
    };
  });
  return useQueries({ queries }).map(({ data }) => data ?? undefined);
}
