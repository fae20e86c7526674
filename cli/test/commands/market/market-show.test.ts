import assert from "node:assert/strict";
import { before, describe, it } from "node:test";
import type { Hex } from "viem";
import type { TestAccount } from "../../../../packages/client/test/chain.ts";
import { anOffer, type Operator, registerNode } from "../../../../packages/client/test/operator.ts";
import { orderTask, randomDigest } from "../../../../packages/client/test/orders.ts";
import { type Limits, startPublicRpc } from "../../../../packages/client/test/public-rpc.ts";
import { MarketFixture } from "../../market-fixture.ts";

describe("dekuper market show", () => {
  const fixture = new MarketFixture();
  fixture.attach({ deposit: 0 });
  let payer: TestAccount;
  let node: Operator;
  let taskId: Hex;

  const show = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await fixture.run(["market", "show", ...args]);
    assert.equal(code, 0, stderr);
    return stdout;
  };

  before(async () => {
    const machines = anOffer().machines.map((machine) => ({ ...machine, gpuModel: "H100\u001b[2J" }));
    payer = await fixture.market.account({ balance: 10 });
    const owner = await fixture.market.account();
    node = await registerNode(fixture.market, owner.address, anOffer({ name: "Fjord GPUs", machines }));
    taskId = await orderTask(payer, [node]);
    await fixture.market.pass(1_800);
    await node.claim(taskId, randomDigest());
    await fixture.market.pass(754);
    await node.complete(taskId, randomDigest());
  });

  it("lists a stranger's task, and shows its timeline and bill", async () => {
    for (const subject of [[], [payer.address]])
      assert.match(
        await show(...subject),
        new RegExp(`${taskId.slice(0, 10)}….*result recorded.*Fjord GPUs`),
      );
    const text = await show(taskId.slice(0, 10));
    for (const step of ["Ordered", "Payment claimed", "Checkpoint recorded", "Signed result recorded"])
      assert.match(text, new RegExp(`Z {2}0x[0-9a-f]{8}… {2}${step}`));
    assert.match(text, /Time × rate +1\.\d{6} dUSD {2}2,\d{3} × 2\.640007 ÷ 3,600/);
    const { bills } = JSON.parse(await show(taskId, "--json"));
    assert.equal(BigInt(bills[0].cost), 10_000_000n - (await payer.market.funds(payer.address)).free);
  });

  it("shows a node's record with its period, and no control character of its provider's", async () => {
    const text = await show("fjord");
    assert.match(text, /1 completed, 0 stopped, 0 abandoned in the last \d+m.*A node can rent itself/s);
    assert.match(text, /1x H100\[2J/);
  });

  it("names the candidates of an ambiguous name, and what it takes if there are none", async () => {
    assert.match((await fixture.run(["market", "show", "GPUs"])).stderr, /has 2 matches.*Fjord GPUs/s);
    assert.match((await fixture.run(["market", "show", "llama"])).stderr, /Names of runs are private/);
  });

  it("reads all pages only with --all, and calls a record unknown without history", async (t) => {
    const limits: Limits = { logBlocks: 10 };
    const { url } = await startPublicRpc(t, fixture.market.rpcUrl, limits);
    const file = await fixture.write(
      "strict.json",
      JSON.stringify({ ...fixture.market.network, rpcUrls: [url] }),
    );
    const record = (...flags: string[]): Promise<string> => show(node.address, "--network", file, ...flags);
    await fixture.market.control.mine({ blocks: 200 });
    assert.match(await record(), /no lease ended in the last .*--all reads the rest/s);
    assert.match(await record("--all"), /1 completed/);
    limits.logBlocks = 0;
    assert.match(await record(), /track record +unknown\n\nwarning: This RPC has no history/);
    assert.equal(JSON.parse(await record("--json")).record, null);
  });
});
