/** The speed of a provider's copies, from its test pod to a consumer's plan. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import { costOf } from "@dekuper/protocol";
import { coreOf } from "../../devnet/market/src/core-api.ts";
import type { NodeStatus } from "../../oracle/src/monitoring/status.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { restartDaemon } from "../kit/faults.ts";
import { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";

reuseCommandProcesses();

interface Plan {
  readonly ratePerHour: string;
  readonly offers: readonly { readonly copyBytesPerSecond?: number }[];
  readonly copy: { readonly seconds: number } | null;
}

test("a provider measures its copies, and the plan prices them", async (t) => {
  await using market = await TestMarket.open({ mode: "light", providers: 1 });
  const provider = market.provider(0);
  const { user } = await market.consumer();
  const task = user.task("job", "true");
  const plan = () => user.start("plan", task, "--json").json<Plan>();
  const namespaces = async () =>
    (await coreOf(provider.kubeconfig).listNamespace()).items.map(({ metadata }) => metadata?.name);
  const checkOf = async () =>
    ((await (await fetch(`${provider.statusUrl}/status`)).json()) as NodeStatus).copySpeedCheck;
  const before = await namespaces();

  await t.test("a provider without a figure gets no price", async () => {
    assert.equal((await plan()).copy, null);
    assert.doesNotMatch(await user.run("plan", task), /last copy/);
  });

  await t.test("the test leaves neither its pod nor its chunks", async () => {
    await restartDaemon(market, provider, { DEKUPER_ORACLE_MEASURE_COPY_SPEED: "true" });
    await until("a finding", async () => (await checkOf())?.detail !== "Not measured yet");
    assert.match((await checkOf())?.detail ?? "", /iB\/s from a pod to the store/);
    assert.deepEqual(
      (await namespaces()).filter((name) => !before.includes(name)),
      [],
    );
    const files = readdirSync(provider.nodeDir, { recursive: true, encoding: "utf8" });
    assert.deepEqual(
      files.filter((path) => /[0-9a-f]{60}/.test(path)),
      [],
    );
  });

  await t.test("the offer has the speed, and the plan its price", async () => {
    const { offers, copy, ratePerHour } = await plan();
    const bytesPerSecond = offers[0]?.copyBytesPerSecond ?? assert.fail();
    const [bytes, isResumed] = [10 * 2 ** 30, false];
    const seconds = Math.ceil(bytes / bytesPerSecond);
    const cost = `${costOf(BigInt(ratePerHour), seconds)}`;
    assert.deepEqual(copy, { bytesPerSecond, bytes, isResumed, seconds, cost });
    for (const flags of [[], ["--verbose"]]) {
      const text = await user.run("plan", task, ...flags);
      assert.match(text, /^last copy +\d.* and [\d.]+ dUSD per 10 GiB, at [\d.]+ .iB\/s$/m);
    }
  });
});
