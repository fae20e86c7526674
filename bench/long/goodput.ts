import { setTimeout as sleep } from "node:timers/promises";
import type { FollowedRun } from "../../test/kit/followed-run.ts";
import type { TestMarket } from "../../test/kit/market.ts";
import { openLocalMarket } from "../local-market.ts";
import { markdownTable, numberIn, type Report, rounded, say } from "../report.ts";
import { STEP, startTraining } from "./language-model.ts";

const MINUTE_MS = 60_000;
/** Kills the training's own process, and not torchrun. */
const KILL =
  "for p in /proc/[0-9]*; do if tr '\\0' ' ' < $p/cmdline | grep -q ' -[u] train.py'; then kill -9 $(basename $p); fi; done";

/** Kills the process of one of two workers each minute, and counts the new steps. */
export async function measureGoodput(minutes = 10): Promise<Report> {
  await using network = await openLocalMarket({ providers: 2, images: ["busybox", "torch"] });
  const twoProviders = await underKills(network, 2, minutes);
  const oneProvider = await underKills(network, 1, Math.min(minutes, 3));
  const table = markdownTable(
    ["two workers", "kills", "goodput", "according to `dekuper show`"],
    [
      ["at two providers", twoProviders.kills, twoProviders.goodput, twoProviders.shown],
      ["DDP at one provider, where both restart", oneProvider.kills, oneProvider.goodput, oneProvider.shown],
    ],
  );
  const method =
    "The language model trains with `dekuper.torch`, and worker 1's process gets SIGKILL at the start of each minute. Goodput is the rate of new steps in those minutes, divided by the rate in the undisturbed 30 seconds before and after them. This can be optimistic, because the surviving worker gets more of the machine, and the undisturbed periods usually differ by up to a tenth. `dekuper show` counts the whole run, including its start and those periods.";
  return {
    figures: { goodput: twoProviders.goodput, kills: { twoProviders, oneProvider } },
    section: { title: "Goodput", table, method },
  };
}

async function underKills(
  network: TestMarket,
  providers: number,
  kills: number,
): Promise<Record<"kills" | "goodput" | "shown", number>> {
  await using run = await startTraining(network, { providers });
  await sleep(MINUTE_MS / 4);
  const before = await rateDuring(run, () => sleep(MINUTE_MS / 2));
  const disturbed = await rateDuring(run, async () => {
    for (let kill = 1; kill <= kills; kill++) {
      say(`kill ${kill} of ${kills}, at ${providers} providers`);
      await Promise.all([run.consumer.exec(await run.record(), ["sh", "-c", KILL], 1), sleep(MINUTE_MS)]);
    }
  });
  const after = await rateDuring(run, () => sleep(MINUTE_MS / 2));
  const { attempt } = await run.status(providers - 1);
  if (attempt !== kills + 1)
    throw new Error(`${kills} kills led to attempt ${attempt}:\n${run.command.tail()}`);
  const { share, seconds } = await run.goodput();
  say(
    `steps a second: ${[before, disturbed, after].map((speed) => rounded(speed)).join(", ")}; ${JSON.stringify(seconds)}`,
  );
  return { kills, goodput: rounded((2 * disturbed) / (before + after)), shown: rounded(share) };
}

/** Returns the run's new steps a second. */
async function rateDuring(run: FollowedRun, work: () => Promise<void>): Promise<number> {
  const first = await run.line(STEP);
  await work();
  const last = await run.line(STEP);
  return (numberIn(last.text, STEP) - numberIn(first.text, STEP)) / (last.at - first.at);
}
