import assert from "node:assert/strict";
import { before, describe, it } from "node:test";
import type { SimulatedNode } from "../../../frontend/test/simulated-node.ts";
import { MarketFixture } from "../market-fixture.ts";

const market = new MarketFixture();

describe("an ended run whose provider no longer knows it", () => {
  let node: SimulatedNode;
  market.attach();
  before(async () => {
    node = await market.addNode("Cheap GPUs", 10_000n);
  });

  it("remembers that the follower stopped an idle run, also after the node has forgotten it", async () => {
    const file = await market.task("quiet", "sleep 600", { idle: "2s" });
    const why = /was stopped by the client that followed it: its log was silent/;
    assert.match((await market.run(["run", file])).stdout, why);
    await node.forget();
    assert.match((await market.run(["show", "quiet"])).stdout, why);
  });

  it("names the provider in `show` if it does not answer", async () => {
    const gone = await market.addNode("Gone GPUs", 5_000n);
    await market.run(["run", await market.task("ended", "true")]);
    await gone.stop();
    assert.match((await market.run(["show", "ended"])).stdout, /^missing .*: no answer from Gone GPUs$/m);
  });
});
