import assert from "node:assert/strict";
import { join } from "node:path";
import { after, describe, it, type TestContext } from "node:test";
import type { Address } from "viem";
import { startLocalMarket } from "../../../../frontend/test/local-market.ts";
import { startSimulatedNode } from "../../../../frontend/test/simulated-node.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { withOwnTransfers } from "../../src/account/own-transfers.ts";
import { describeStatementLine } from "../../src/account/statement-text.ts";
import { readGiver } from "../../src/chain/giver.ts";
import { senderOf } from "../../src/chain/send.ts";
import type { SpendingKey } from "../../src/model/keys.ts";
import { connect } from "../../src/node/index.ts";
import { DOLLAR } from "../allowance-fixture.ts";

const chain = await startLocalMarket();
const node = await startSimulatedNode(chain);
after(async () => {
  await node.stop();
  await chain.stop();
});
const network = { ...chain.network, providers: [node.address] };
const { market } = await chain.account();
const gasOf = async (address: Address) => (await market.funds(address)).coin;
const leaveGasFor = async (address: Address, orders: number) =>
  chain.control.setBalance({ address, value: ((await market.coinFor(20)) * BigInt(orders * 10)) / 200n });

async function open(t: TestContext, key: SpendingKey, more = {}) {
  const resources = { memory: "64Mi", storage: "64Mi", duration: "30m" };
  const task = { name: "job", template: "batch", command: "echo $SEED", resources, ...more };
  const stateFolder = scratchFolder({ "task.yaml": JSON.stringify(task) });
  const dekuper = await connect({ network, key, stateFolder });
  t.after(() => dekuper.close());
  return { dekuper, path: join(stateFolder, "task.yaml"), to: join(stateFolder, "got") };
}

async function giveAllowance(t: TestContext, more = {}) {
  const { dekuper: giver } = await open(t, (await chain.account({ balance: 50 })).key);
  const { key, address } = await giver.allowances.give("ada", 30n * DOLLAR);
  return { giver, address, ...(await open(t, key, more)) };
}

describe("a submission", () => {
  const seeds = ["SEED=1,2,3,4,5,6,7,8"];

  it("that cannot pay its gas is refused before it is stored, even if it would wait", async (t) => {
    const { dekuper, address, path, to } = await giveAllowance(t);
    await leaveGasFor(address, 1);
    const refusal = { code: "INSUFFICIENT_GAS", hint: /ask its giver to run `dekuper allowance give NAME`/ };
    for (const options of [
      { to },
      { to, wait: true },
      { to, wait: true, leavesLaunch: true, storesAtOnce: true },
    ]) {
      await assert.rejects(dekuper.run(path, options), refusal);
      await assert.rejects(dekuper.sweep(path, seeds, options), refusal);
      await assert.rejects(dekuper.sweep(path, { commands: ["echo 1", "echo 2"] }, options), refusal);
    }
    assert.equal((await dekuper.plan(path)).problem?.code, "INSUFFICIENT_GAS");
    assert.deepEqual(await dekuper.local.list(), []);
  });

  it("needs gas for every run that has an order of its own, and names an ordinary key's address", async (t) => {
    const { key, address } = await chain.account({ balance: 5 });
    const { dekuper, path, to } = await open(t, key, { roles: { lead: {}, helper: { replicas: 7 } } });
    await leaveGasFor(address, 5);
    await assert.rejects(dekuper.run(path, { to }), {
      message: /to order 8 runs and stop them/,
      hint: new RegExp(`^Send .* to ${address}`),
    });
  });

  it("whose runs can share a machine is accepted with less, and says how far the gas goes", async (t) => {
    const { key, address } = await chain.account({ balance: 5 });
    const { dekuper, path, to } = await open(t, key);
    await leaveGasFor(address, 5.5);
    const confirm = ({ problem, task }: { problem?: unknown; task: { warnings?: unknown } }) =>
      Promise.reject(Object.assign(new Error(JSON.stringify(task.warnings)), { problem }));
    await assert.rejects(dekuper.sweep(path, seeds, { to, confirm }), {
      message: /about 3 more orders. If the 8 runs need more/,
      problem: undefined,
    });
  });
});

describe("an allowance", () => {
  it("gets gas for hundreds of orders, and its holder hears when most of that is gone", async (t) => {
    const { dekuper, address, path } = await giveAllowance(t);
    assert.ok((await gasOf(address)) > (await market.coinFor(200)));
    const warning = async () =>
      (await dekuper.plan(path)).task.warnings?.find(({ kind }) => kind === "low-gas");
    assert.equal(await warning(), undefined);
    await leaveGasFor(address, 10);
    assert.match((await warning())?.message ?? "", /ask its giver/);
  });

  it("is refilled once for each order, and not for gas that went elsewhere", async (t) => {
    const { giver, dekuper, address, path, to } = await giveAllowance(t);
    const refilled = async () => (await giver.allowances.refill()).map(({ name }) => name);
    for (const name of ["one", "two", "three", "four"])
      await (await dekuper.run(path, { to: to + name, ifRunning: "both" })).result();
    assert.deepEqual(await refilled(), [], "it is not low yet");
    await leaveGasFor(address, 0);
    assert.deepEqual(await refilled(), ["ada"]);
    assert.equal((await dekuper.plan(path)).problem, undefined);
    assert.ok((await gasOf(address)) < (await market.coinFor(6)));

    await leaveGasFor(address, 0);
    assert.deepEqual(await refilled(), []);
    await giver.allowances.give("ada", 0n);
    assert.ok((await gasOf(address)) > (await market.coinFor(200)));
  });

  it("has a statement that names its giver", async (t) => {
    const { giver, address } = await giveAllowance(t);
    await giver.allowances.close("ada");
    const accounts = {
      keys: [address],
      allowances: new Map(),
      ...(await readGiver(senderOf(market), address)),
    };
    const { lines } = withOwnTransfers(await market.statement(address, {}), accounts);
    assert.deepEqual(
      lines.map((line) => describeStatementLine(line, { symbol: "dUSD", decimals: 6 })),
      ["Got 30 dUSD from the allowance's giver", "30 dUSD went back to the allowance's giver"],
    );
  });
});
