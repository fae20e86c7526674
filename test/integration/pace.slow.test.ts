/** `dekuper show` forecasts a run from the bare counter in its log. */

import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { restartDaemon } from "../kit/faults.ts";
import { askHere, jsonHere, outputHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { GO } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import type { User } from "../kit/user.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ mode: "light", providers: 2 });
after(() => network[Symbol.asyncDispose]());

interface Shown {
  readonly ratePerHour: string;
  readonly timeLimitAt: number;
  readonly goodput: { readonly hasSteps: boolean };
  readonly pace: { total: number; secondsPerStep: number; costPer1000Steps: string; endsAt?: number } | null;
}

const countingTo = (total: number) =>
  `rm -f ${GO}; n=0; until [ -e ${GO} ]; do n=$((n+1)); echo "$n/${total} train_loss: 2.5"; sleep 0.5; done`;
const show = (user: User) => jsonHere<Shown>(user, "show", "train");

async function untilForecast(user: User, total: number): Promise<void> {
  await until("the end is known", async () => (await show(user)).pace?.endsAt !== undefined, {
    intervalMs: 3_000,
  });
  const { pace, ratePerHour } = await show(user);
  assert.equal(pace?.total, total);
  assert.ok(Math.abs(Number(pace.costPer1000Steps) - (Number(ratePerHour) * pace.secondsPerStep) / 3.6) < 2);
}

describe("the forecast", () => {
  it("suggests an extension that works, and leaves a pace that outlives the run and the daemon", async (t) => {
    const { user } = await network.consumer();
    await user.run("run", user.task("train", countingTo(200_000), { budget: "0.5" }), "--detach");
    await untilForecast(user, 200_000);
    const text = await outputHere(user, "show", "train");
    const { seen } = await askHere(["show", "train"], user);
    t.diagnostic(seen);
    assert.match(seen, /dekuper extend train \w+$/m, "a terminal asks before the budget rises");
    assert.match(text, /^pace +[\d.]+s per step, [\d.]+ dUSD per 1,000 steps$/m);
    assert.match(text.replaceAll("\n", " "), /time limit ends the run near step .* more than the budget/);
    const before = await show(user);
    assert.equal(before.goodput.hasSteps, false);
    const [, time = ""] = /dekuper extend train (\w+) --yes/.exec(text) ?? assert.fail(text);
    await outputHere(user, "extend", "train", time, "--yes");
    assert.ok((await show(user)).timeLimitAt > before.timeLimitAt + 100_000);

    await user.release("train");
    await until("it has ended", async () => /^paid /m.test(await outputHere(user, "show", "train")), {
      intervalMs: 3_000,
    });
    await Promise.all([0, 1].map((index) => restartDaemon(network, network.provider(index))));
    await until("the provider answers", async () => (await show(user)).pace !== null, { intervalMs: 2_000 });
    const { pace } = await show(user);
    assert.deepEqual([pace?.total, pace?.endsAt], [200_000, undefined]);
  });

  it("starts afresh for a kept machine's next run, and after a move", async () => {
    const { user } = await network.consumer();
    const start = (total: number) =>
      user.start("run", user.task("train", countingTo(total), { keep: "5m" }), "--yes", "--wait");
    const first = start(7_000);
    await first.until(/^1\/7000/m);
    await untilForecast(user, 7_000);
    await user.release("train");
    await first.output();
    await using second = start(9_000);
    await second.until(/^1\/9000/m);
    await untilForecast(user, 9_000);
    await outputHere(user, "move", "train", "--yes");
    await untilForecast(user, 9_000);
  });
});
