import { setTimeout as sleep } from "node:timers/promises";
import type { TestMarket } from "../../test/kit/market.ts";
import { openLocalMarket } from "../local-market.ts";
import { markdownTable, type Report, rounded, say } from "../report.ts";
import { startTraining } from "./language-model.ts";

const MINUTE_MS = 60_000;
/** Kills the training's own process, and not torchrun. */
const KILL =
  "for p in /proc/[0-9]*; do if tr '\\0' ' ' < $p/cmdline | grep -q ' -[u] train.py'; then kill -9 $(basename $p); fi; done";

/** Kills the process of one of two workers each minute, and reads the goodput that `dekuper show` reports. */
export async function measureGoodput(minutes = 10): Promise<Report> {
  await using network = await openLocalMarket({ providers: 2, images: ["busybox", "torch"] });
  const twoProviders = await underKills(network, 2, minutes);
  const oneProvider = await underKills(network, 1, Math.min(minutes, 3));
  const table = markdownTable(
    ["two workers", "kills", "goodput"],
    [
      ["at two providers", twoProviders.kills, twoProviders.goodput],
      ["DDP at one provider, where both restart", oneProvider.kills, oneProvider.goodput],
    ],
  );
  const method =
    "The language model trains with `dekuper.torch`, and worker 1's process gets SIGKILL at the start of each minute. Goodput is the share of the paid time that made new steps, as `dekuper show` reports it. It covers the whole run, including its start, and 45 undisturbed seconds before the kills and 30 after them.";
  return {
    figures: { twoProviders, oneProvider },
    section: { title: "Goodput", table, method },
  };
}

async function underKills(
  network: TestMarket,
  providers: number,
  kills: number,
): Promise<Record<"kills" | "goodput", number>> {
  await using run = await startTraining(network, { providers });
  await sleep(0.75 * MINUTE_MS);
  for (let kill = 1; kill <= kills; kill++) {
    say(`kill ${kill} of ${kills}, at ${providers} providers`);
    await Promise.all([run.consumer.exec(await run.record(), ["sh", "-c", KILL], 1), sleep(MINUTE_MS)]);
  }
  await sleep(MINUTE_MS / 2);
  const { attempt } = await run.status(providers - 1);
  if (attempt !== kills + 1)
    throw new Error(`${kills} kills led to attempt ${attempt}:\n${run.command.tail()}`);
  return { kills, goodput: rounded((await run.goodput()).share) };
}
