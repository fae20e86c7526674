import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { FAILURE_PENALTY_SECONDS } from "../../../../packages/client/src/lease/order/provider-records.ts";
import { MarketFixture } from "../../market-fixture.ts";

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
