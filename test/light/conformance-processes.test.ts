import assert from "node:assert/strict";
import { it } from "node:test";
import { runHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { CONFORMANCE_MARKET, testConformance } from "./conformance.ts";
import { testMarketGuards, testPodGuards } from "./guards.ts";

it("a light cluster with plain processes", async (t) => {
  process.env.USERS_SECRET = "1";
  await using market = await TestMarket.open({
    ...CONFORMANCE_MARKET,
    mode: "light",
    isolation: "processes",
  });
  await testMarketGuards(market);
  await testConformance(market);

  const plan = async (fields: Record<string, unknown>, exitCode: number) => {
    const file = market.user.task("plan", "sh job.sh", { inputs: ["job.sh"], ...fields });
    const { code, stdout, stderr } = await runHere(["plan", market.user.path(file)], market.user);
    assert.equal(code, exitCode, stdout + stderr);
    return (stdout + stderr).replace(/\s+/g, " ");
  };
  market.user.write({ "job.sh": "echo 1 > /output/result" });
  await t.test("says in the plan what in a task will not work", async () => {
    const said = await plan({ setup: "command -v ffmpeg || apt-get install -y ffmpeg" }, 0);
    for (const warning of [/A script names \/output/, /for apt to install/]) assert.match(said, warning);
  });
  await t.test("refuses a task that needs apt or namespaces", async () => {
    assert.match(
      await plan({ setup: "apt-get update && apt-get install -y ffmpeg" }, 1),
      /setup: .* for apt/,
    );
    assert.match(await plan({ providers: 2, workers: 2 }, 1), /because it has no user namespaces/);
    assert.match(
      await plan({ resources: { isolation: "user-namespace" } }, 1),
      /needs user-namespace isolation/,
    );
  });
  await testPodGuards(market);
});
