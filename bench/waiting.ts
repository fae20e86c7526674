import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { MARKET_REFRESH_SECONDS } from "../packages/client/src/run/paused-searches.ts";
import { HOLD } from "../test/kit/tasks.ts";
import { until } from "../test/kit/until.ts";
import { openLocalMarket } from "./local-market.ts";
import { markdownTable, type Report, say } from "./report.ts";
import { RpcCounter } from "./rpc-counter.ts";

/** One full cycle of a waiting run, with time for the search that ends it. */
const WINDOW_SECONDS = MARKET_REFRESH_SECONDS + 15;

/** Counts the RPC calls of a run that waits for a provider, and those of the run that has the GPUs meanwhile. */
export async function measureWaiting(): Promise<Report> {
  await using market = await openLocalMarket({ mode: "light", providers: 1 });
  const start = async (command: string) => {
    const rpc = market.use(await RpcCounter.open(market.record.network.rpcUrls[0] ?? ""));
    const { user } = await market.consumer();
    const file = join(user.stateDir, "network.json"); // a local market ignores DEKUPER_RPC_URL
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, "utf8")), rpcUrls: [rpc.url] }));
    return { rpc, user, run: user.start("run", user.task("job", command, { gpu: 8 }), "--yes", "--wait") };
  };
  const running = await start(`echo begun; ${HOLD}`);
  await running.run.until(/^begun$/m);
  const waiting = await start("true");
  await until("a place in the queue", async () => {
    const shown = waiting.user.start("show", "job");
    await shown.ended;
    return /in\s+the\s+queue/.test(shown.stdout());
  });
  assert.ok(waiting.rpc.calls > 0, "The command does not use the counting proxy.");
  say(`a waiting run, for ${WINDOW_SECONDS} seconds`);
  for (const { rpc } of [running, waiting]) rpc.calls = 0;
  await sleep(WINDOW_SECONDS * 1_000);
  const perMinute = ({ calls }: RpcCounter): number => Number(((calls * 60) / WINDOW_SECONDS).toFixed(1));
  const figures = { waitingPerMinute: perMinute(waiting.rpc), runningPerMinute: perMinute(running.rpc) };
  await running.user.release("job");
  await waiting.run.output();
  const table = markdownTable(
    ["`dekuper run --wait`", "RPC calls per minute"],
    [
      ["while it waits", figures.waitingPerMinute],
      ["while it runs", figures.runningPerMinute],
    ],
  );
  const method = `Two accounts each request all GPUs of a light market's only provider. A proxy counts each account's calls for ${WINDOW_SECONDS} seconds, which include one search of the market. The waiting run then gets the GPUs and succeeds.`;
  return { figures, section: { title: "RPC calls of a waiting run", table, method } };
}
