/** Reads what the pods' agents have observed from a signed result, without its files. That costs one chunk for each provider. */

import { type Inventory, openBundle } from "@dekuper/protocol";
import type { Incident } from "../model/incidents.ts";
import { taskKeyOf } from "../model/keys.ts";
import { saltOf } from "./checkpoint.ts";
import { type fetchRun, signedResults } from "./fetch-result.ts";

type ResultSource = Pick<Parameters<typeof fetchRun>[0], "market" | "links" | "key" | "run">;

async function fetchWorkers({ market, links, key, run }: ResultSource, signal: AbortSignal) {
  const reading = (await signedResults(market, links, run, signal)).map(async ({ site, lease, result }) => {
    const sealed = await links.get(lease.node, result.statement.delivery, signal);
    const { workers } = await openBundle(taskKeyOf(key, saltOf(sealed)), sealed);
    return workers.map((worker, place) => ({ ...worker, rank: site * workers.length + place }));
  });
  return (await Promise.all(reading)).flat();
}

export const fetchIncidents = async (source: ResultSource, signal: AbortSignal): Promise<Incident[]> =>
  (await fetchWorkers(source, signal)).flatMap(({ incidents = [], rank }) =>
    incidents.map((incident) => ({ ...incident, rank })),
  );

export const fetchInventory = async (
  source: ResultSource,
  signal: AbortSignal,
): Promise<Inventory | undefined> =>
  (await fetchWorkers(source, signal)).find(({ inventory }) => inventory)?.inventory;
