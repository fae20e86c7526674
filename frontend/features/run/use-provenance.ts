import type { Provenance, RunOverview } from "@dekuper/client";
import { skipToken, type UseQueryOptions, useQueries } from "@tanstack/react-query";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { idOf } from "../watch/run-states.ts";

/** Returns what each run ran. */
export function useProvenances(runs: readonly RunOverview[]): (Provenance | undefined)[] {
  const supervision = useSupervision();
  const queries = runs.map((run): UseQueryOptions<Provenance | null> => {
    const dekuper = supervision?.accessOf(run.consumer) && supervision.dekuper;
    return {
      // The packages are known once the run has ended.
      queryKey: ["provenance", idOf(run), run.phase, dekuper !== undefined],
      queryFn: dekuper ? async () => (await dekuper.read(run).provenance()) ?? null : skipToken,
    };
  });
  return useQueries({ queries }).map(({ data }) => data ?? undefined);
}
