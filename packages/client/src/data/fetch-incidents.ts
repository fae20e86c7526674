import { openBundle } from "@dekuper/protocol";
import type { Incident } from "../model/incidents.ts";
import { taskKeyOf } from "../model/keys.ts";
import { saltOf } from "./checkpoint.ts";
import { type fetchRun, signedResults } from "./fetch-result.ts";

/** Reads the incidents of a signed result without downloading its files, which costs one chunk for each provider. */
export async function fetchIncidents(
  { market, links, key, run }: Pick<Parameters<typeof fetchRun>[0], "market" | "links" | "key" | "run">,
  signal: AbortSignal,
): Promise<Incident[]> {
  const reading = (await signedResults(market, links, run, signal)).map(async ({ site, lease, result }) => {
    const sealed = await links.get(lease.node, result.statement.delivery, signal);
    const { workers } = await openBundle(taskKeyOf(key, saltOf(sealed)), sealed);
    return workers.flatMap(({ incidents = [] }, place) =>
      incidents.map((incident) => ({ ...incident, rank: site * workers.length + place })),
    );
  });
  return (await Promise.all(reading)).flat();
}
