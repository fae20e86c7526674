/** A run whose first provider is lost is still one running run. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, before, describe, it } from "node:test";
import { until } from "../../../oracle/test/until.ts";
import { MarketFixture } from "../market-fixture.ts";

const market = new MarketFixture();

const codeOf = async (file: string) =>
  (await market.run(["run", file, "--json"])).json<{ error?: { code: string } }>().error?.code;

describe("a run between two providers", () => {
  market.attach();
  afterEach(() => market.newConsumer());
  before(() => market.addNode("Cheap GPUs", 10_000n, { isBroken: true }));

  it("refuses a changed task while the run's follower looks for another provider", async () => {
    // Without a budget, the other provider is too dear.
    const { log } = (await market.run(["run", await market.task("gap", "true"), "-d", "--json"])).json<{
      log: string;
    }>();
    await until(async () => (await readFile(log, "utf8")).includes("looking for another provider"));
    assert.equal(await codeOf(await market.task("gap", "echo changed")), "RUN_EXISTS");
    await market.run(["stop", "gap"]);
    await until(async () => /\bStopped\./.test(await readFile(log, "utf8")));
  });

  it("warns of the balance at the replacement, and refuses a changed task while that runs", async () => {
    // 20 dUSD last for 25 days at the first provider, but not at the second.
    const more = { budget: 100, resources: { duration: "25d" } };
    const go = join(market.stateDir, "go");
    const script = `[ -e /output/first ] && echo second && exec sleep 600
      touch /output/first; until [ -e ${go} ]; do sleep 0.1; done`;
    {
      await using first = market.start(["run", await market.task("moved", script, more), "--to", "moved"]);
      await until(() => existsSync("moved/output/first"));
      await market.write("go", "");
      const seen = await first.until(/^.*^second$/ms);
      assert.match(seen, /is lost\..*^warning: Your balance ends before the run does/ms);
    }
    assert.equal(await codeOf(await market.task("moved", "echo changed", more)), "RUN_EXISTS");
    assert.match((await market.run(["show", "moved"])).stdout, /^balance +Your balance ends before/m);
    assert.equal((await market.run(["stop", "moved", "--json"])).json().state, "completed");
  });
});
