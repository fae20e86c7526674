import type { ResultGaps } from "../model/verdict.ts";
import { download } from "./download.ts";
import type { fetchRun, signedResults } from "./fetch-result.ts";
import { memorySink } from "./sink.ts";

/** Reads what a run's signed results lack from their indexes, without downloading any file. */
export async function fetchGaps(
  { links, key, run }: Pick<Parameters<typeof fetchRun>[0], "links" | "key" | "run">,
  results: Awaited<ReturnType<typeof signedResults>>,
  signal: AbortSignal,
): Promise<ResultGaps> {
  const { lost, incidents } = await download({
    key,
    sink: { ...memorySink(), has: async () => true },
    bundles: new Map(
      results.map(({ site, lease, result }) => [
        site,
        { bundle: result.statement.delivery, read: (name) => links.get(lease.node, name, signal) },
      ]),
    ),
  });
  const missing = run.leases.filter((lease) => !results.some((one) => one.lease === lease));
  return { lost, incidents, missing };
}
