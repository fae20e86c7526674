/** The command at a provider of release 0.1.0, which stores no reason for a stop and masks no secrets. */
import assert from "node:assert/strict";
import { before, describe, it } from "node:test";
import type { SimulatedNode } from "../../../frontend/test/simulated-node.ts";
import { MarketFixture } from "../market-fixture.ts";

const market = new MarketFixture();

describe("a provider of release 0.1.0", () => {
  let node: SimulatedNode;
  market.attach();
  before(async () => {
    node = await market.addNode("Old GPUs", 10_000n, { isReleased: true });
  });

  it("remembers that the follower stopped an idle run, also after the node has forgotten it", async () => {
    const file = await market.task("quiet", "sleep 600", { idle: "2s" });
    const why = /was stopped by the client that followed it: its log was silent/;
    assert.match((await market.run(["run", file])).stdout, why);
    await node.forget();
    assert.match((await market.run(["show", "quiet"])).stdout, why);
  });

  it("refuses a provider that does not mask secrets, and shows none itself", async () => {
    const file = await market.task("secret", "login hf_abcdefgh", { env: ["HF_TOKEN"] });
    const { stdout } = await market.run(["plan", file], { HF_TOKEN: "hf_abcdefgh" });
    assert.match(stdout, /^error: The release at Old GPUs does not mask secrets: .*HF_TOKEN/m);
    assert.doesNotMatch(stdout, /hf_abcdefgh/);
  });

  it("is named by `show` if it no longer answers for an ended run", async () => {
    const gone = await market.addNode("Gone GPUs", 5_000n, { isReleased: true });
    await market.run(["run", await market.task("ended", "true")]);
    await gone.stop();
    assert.match((await market.run(["show", "ended"])).stdout, /^missing .*: no answer from Gone GPUs$/m);
  });
});
