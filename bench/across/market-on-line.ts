import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import type { Run } from "../../packages/client/src/model/run.ts";
import type { TestResult } from "../../test/kit/consumer.ts";
import { processOf } from "../../test/kit/faults.ts";
import type { TestMarket } from "../../test/kit/market.ts";
import { Line } from "./line.ts";

/** Restarts each daemon with its `links` at one end of the line. */
export async function moveBehindLine(network: TestMarket): Promise<void> {
  const moving = network.record.providers.map(async (provider, at) => {
    const file = join(provider.nodeDir, "node.yaml");
    const config = JSON.parse(await readFile(file, "utf8")) as { links: object };
    await stopProcess(processOf(network, provider));
    await writeFile(file, JSON.stringify({ ...config, links: { ...config.links, ...Line.ends[at] } }));
    await startDaemon(network.state, provider);
  });
  await Promise.all(moving);
}

/** Shows a run's log, and fetches its result. Throws unless its providers have seen the line's round trip between them. */
export async function resultOverLine(
  network: TestMarket,
  run: Run,
  line: { readonly roundTripMs: number },
): Promise<TestResult> {
  let roundTripMs = 0;
  await network.until(run, (event) => {
    if (event.kind === "status") roundTripMs = event.sites[0]?.links?.[0]?.roundTripMs ?? roundTripMs;
    if (event.kind === "log" && event.rank === 0) process.stderr.write(event.bytes);
    return event.kind === "over";
  });
  if (roundTripMs < line.roundTripMs)
    throw new Error(`The run did not use the line: its round trip was ${roundTripMs} ms.`);
  return network.result(run);
}
