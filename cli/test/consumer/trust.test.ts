import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { FAILURE_PENALTY_SECONDS } from "../../../packages/client/src/lease/order/provider-records.ts";
import { askHere } from "../../../test/kit/in-process.ts";
import { MarketFixture } from "../market-fixture.ts";

describe("a task with secrets", () => {
  const market = new MarketFixture();
  market.attach();
  const env = { HF_TOKEN: "hf_abcdefghijklmnopqrstuvwxyz" };
  const run = async (name: string, answers: [RegExp, string][], ...more: string[]) => {
    const file = await market.task(name, "true", { env: ["HF_TOKEN"] });
    return askHere(["run", file, "--to", join(market.stateDir, name), ...more], {
      stateDir: market.stateDir,
      env,
      answers,
    });
  };
  const hire: [RegExp, string] = [/Launch on .*\?/s, "y\n"];

  it("goes to no provider without consent", async (t) => {
    await t.test("asks before it goes to a provider for the first time, and only then", async () => {
      const declined = await run("declined", [hire, [/Give it HF_TOKEN\?/, "n\n"]]);
      assert.equal(declined.code, 1);
      assert.match(declined.seen, new RegExp(`Test GPUs \\(${market.node.address}\\) has never had`));
      assert.equal(market.node.lastStatus(), undefined);
      assert.equal((await run("first", [hire, [/Give it HF_TOKEN\?/, "y\n"]])).code, 0);
      assert.equal((await run("second", [hire])).code, 0);
    });

    await t.test("asks again for a cheaper stranger, unless --yes answers", async () => {
      await market.addNode("Stranger", 10_000n);
      assert.equal((await run("third", [hire, [/Stranger.*has never had.*Give it/s, "n\n"]])).code, 1);
      assert.equal((await run("fourth", [], "--yes")).code, 0);
    });
  });
});

describe("a provider that has failed this consumer", () => {
  const market = new MarketFixture();
  market.attach();

  it("comes last for some hours, loses to a slightly dearer one for longer, and the plan says so", async () => {
    const broken = await market.addNode("Broken", 10_000n, { isBroken: true });
    const file = await market.task("lost", "true", { budget: 1 });
    assert.equal((await market.run(["run", file, "--to", join(market.stateDir, "lost")])).code, 0);
    const plan = async (...args: string[]) => (await market.run(["plan", file, "--verbose", ...args])).stdout;
    assert.match(
      await plan(),
      /^provider +Test GPUs.*^your runs +1 there, each with a result.*^skipped +Broken gave your last run there no result/ms,
    );
    assert.match(await plan("--only", broken.address), /^your runs +1 there, 1 without a result$/m);
    await market.market.pass(FAILURE_PENALTY_SECONDS + 120);
    assert.match(await plan(), /^provider +Broken/m);
    await market.addNode("Newcomer", 11_000n);
    assert.match(await plan(), /^provider +Newcomer.*^skipped +Broken failed your only run there/ms);
  });
});
