import { deepEqual, equal, fail, match, ok, rejects } from "node:assert/strict";
import { after, describe, it, type TestContext } from "node:test";
import { CLAIM_SECONDS, HAND_OVER_SECONDS } from "@dekuper/protocol";
import type { Hex } from "viem";
import { readActivity } from "../../src/chain/explorer/activity.ts";
import { billsOf } from "../../src/chain/explorer/bill.ts";
import {
  describeBill,
  describeMissingSteps,
  describeTaskState,
  describeTrackRecord,
} from "../../src/chain/explorer/messages.ts";
import { searchMarket } from "../../src/chain/explorer/search.ts";
import { readMarketFee, readPublicTasks } from "../../src/chain/explorer/state.ts";
import { readTimeline } from "../../src/chain/explorer/timeline.ts";
import { readTrackRecords } from "../../src/chain/explorer/track-record.ts";
import { createMarket, type Market } from "../../src/chain/market.ts";
import { deployMarket, startTestChain, type TestAccount, type TestChain, testChainAt } from "../chain.ts";
import { anOffer, registerNode } from "../operator.ts";
import { extendTask, ODD_RATE, orderTask, randomDigest } from "../orders.ts";
import { type Limits, startPublicRpc } from "../public-rpc.ts";

const TOKEN = { symbol: "dUSD", decimals: 6 };
const chain = await startTestChain();
after(() => chain.stop());
const visitor = createMarket({ network: chain.network });

const freeOf = async ({ market, address }: TestAccount): Promise<bigint> =>
  (await market.funds(address)).free;

async function aDeal({ balance = 100, name = "gpu.farm", on = chain as TestChain } = {}) {
  const [payer, owner] = [await on.account({ balance }), await on.account()];
  return { payer, owner, node: await registerNode(on, owner.address, anOffer({ name })) };
}

async function inspect(taskId: Hex, market: Market = visitor) {
  const task = (await readPublicTasks(market, [taskId]))[0] ?? fail("the task is missing");
  const timeline = await readTimeline(market, task);
  const bills = billsOf(task, (await readMarketFee(market)).feeBps, timeline);
  return { task, timeline, bills, bill: bills[0] ?? fail(), kinds: timeline.value.map(({ kind }) => kind) };
}

async function behind(t: TestContext, limits: Limits): Promise<Market> {
  const { url } = await startPublicRpc(t, chain.rpcUrl, limits);
  return createMarket({ network: { ...chain.network, rpcUrls: [url] } });
}

describe("a task in the explorer", () => {
  it("has each step with its transaction, and a bill that matches the escrow to the last unit", async (t) => {
    const { payer, owner, node } = await aDeal();
    const feesBefore = await freeOf(chain.deployer);
    const taskId = await orderTask(payer, [node]);
    const checkpoint = randomDigest();
    for (const seconds of [1_801, 1_777]) {
      await chain.pass(seconds);
      await node.claim(taskId, checkpoint);
    }
    await chain.pass(100);
    await extendTask(payer, node, taskId, 7_200);
    const running = await inspect(taskId);
    const freeBefore = await freeOf(payer);
    equal(describeTaskState(running.task), "Running");
    equal(running.bill.cost + running.bill.lockedAhead, 100_000_000n - freeBefore);
    await chain.pass(333);
    await node.complete(taskId, randomDigest());

    const { task, timeline, bill, kinds } = await inspect(taskId);
    deepEqual(kinds, ["ordered", "paid", "checkpoint", "paid", "extended", "paid", "completed"]);
    deepEqual([describeTaskState(task), task.providers], ["Result recorded", ["gpu.farm"]]);
    for (const { time, transaction = "0x" } of timeline.value) {
      const { blockNumber } = await visitor.publicClient.getTransactionReceipt({ hash: transaction });
      equal(time, Number((await visitor.publicClient.getBlock({ blockNumber })).timestamp));
    }
    equal(bill.cost, 100_000_000n - (await freeOf(payer)));
    equal(bill.cost, (BigInt(bill.seconds) * ODD_RATE) / 3600n + bill.rounding);
    ok(bill.rounding === 0n || bill.rounding === 1n);
    equal(bill.fee, (await freeOf(chain.deployer)) - feesBefore);
    equal(bill.paid - bill.fee, await freeOf(owner));
    deepEqual(bill.refund, { amount: (await freeOf(payer)) - freeBefore, isExact: true });

    await t.test("and the arithmetic behind a unit of rounding", () => {
      const rounded = {
        ...bill,
        orderedAt: 1_800_000_005,
        seconds: 60,
        ratePerHour: 2_200_000n,
        rounding: 1n,
      };
      deepEqual(
        describeBill(rounded, TOKEN)
          .at(-1)
          ?.map(({ note, value }) => [note, value.split(" ")[0]]),
        [
          ["Unix time 1800000065 × rate ÷ 3,600", "1100000.039722"],
          ["Unix time 1800000005 × rate ÷ 3,600", "1100000.003055"],
        ],
      );
    });

    await t.test("and at an RPC without history the same cost, with what is unknown marked", async (t) => {
      const pruned = await inspect(
        taskId,
        await behind(t, { prunedBelow: Number((await visitor.head()).number) }),
      );
      deepEqual(pruned.kinds, ["ordered", "ended"]);
      match(describeMissingSteps(pruned.timeline.coverage) ?? "", /^This RPC has no history/);
      equal(pruned.bill.cost, bill.cost);
      ok(pruned.bill.fee >= bill.fee);
      const lines = describeBill(pruned.bill, TOKEN).flat();
      match(lines.find(({ label }) => label === "Market fee")?.value ?? "", /^≤ 0\.\d{6} dUSD$/);
      equal(lines.find(({ label }) => label === "Refunded")?.value, "unknown");
    });
  });

  it("refunds only what an extension could lock, and marks that as a bound if the RPC lacks old state", async (t) => {
    const { payer, node } = await aDeal({ balance: 1 });
    const taskId = await orderTask(payer, [node], 900);
    await extendTask(payer, node, taskId, 7_200);
    const freeBefore = await freeOf(payer);
    await node.complete(taskId, randomDigest());
    const amount = (await freeOf(payer)) - freeBefore;
    deepEqual((await inspect(taskId)).bill.refund, { amount, isExact: true });
    const { refund } = (await inspect(taskId, await behind(t, { stateBlocks: 1 }))).bill;
    ok(refund?.isExact === false && refund.amount > amount);
  });

  it("bills each provider separately: a minute for a result, and only the seconds for leaving", async () => {
    const { payer, owner, node } = await aDeal();
    const other = await registerNode(chain, owner.address);
    const taskId = await orderTask(payer, [node, other], 600);
    const freeBefore = await freeOf(payer);
    await node.complete(taskId, randomDigest());
    await other.complete(taskId, undefined, 1);
    const { task, bill, bills, kinds } = await inspect(taskId);
    deepEqual(describeBill(bill, TOKEN)[0]?.[0], {
      label: "Billed time",
      note: "the one-minute minimum",
      value: "60 s",
    });
    ok((bills[1]?.seconds ?? 60) < 60);
    equal(kinds.at(-1), "left");
    const refunds = billsOf(task, 100).map(
      ({ refund }) => refund?.amount ?? fail("state alone shows this refund"),
    );
    equal(
      refunds.reduce((sum, amount) => sum + amount),
      (await freeOf(payer)) - freeBefore,
    );
  });

  it("leaves out the time before a late claim, and what a vanished node never claimed", async () => {
    const { payer, node } = await aDeal();
    const taskId = await orderTask(payer, [node], 10 * 86_400);
    await chain.pass(7_200);
    equal(describeTaskState((await inspect(taskId)).task), "Awaiting result");
    await node.claim(taskId);
    const freeBefore = await freeOf(payer);
    await chain.pass(600);
    await payer.market.stopLeases(taskId);
    const stopped = (await inspect(taskId)).bill;
    equal(stopped.cost, 100_000_000n - (await freeOf(payer)));
    ok(stopped.unclaimed > 0n && stopped.unfunded >= ODD_RATE);
    await chain.pass(CLAIM_SECONDS + 60);
    await payer.market.reclaim();
    const { task, bill, kinds } = await inspect(taskId);
    deepEqual(kinds, ["ordered", "paid", "stopped", "reclaimed"]);
    deepEqual([describeTaskState(task), bill.cost], ["No result", ODD_RATE]);
    deepEqual(bill.refund, { amount: (await freeOf(payer)) - freeBefore, isExact: true });
  });

  it("can be read from the first revision of the contracts", async () => {
    const on = testChainAt(await deployMarket(chain.rpcUrl, "test/DemoDollar", { isReleased: true }));
    const { payer, node } = await aDeal({ on });
    const taskId = await orderTask(payer, [node]);
    await node.complete(taskId, randomDigest());
    const { bill, kinds } = await inspect(taskId, payer.market);
    deepEqual(kinds, ["ordered", "paid", "completed"]);
    equal(bill.cost, 100_000_000n - (await freeOf(payer)));
    equal((await readTrackRecords(payer.market, [node.address])).value[0]?.completed, 1);
  });
});

describe("a node in the explorer", () => {
  it("has a record and activity of its own leases in the last 30 days", async () => {
    const { payer, owner, node } = await aDeal();
    const idle = await registerNode(chain, owner.address);
    const order = (): Promise<Hex> => orderTask(payer, [node]);
    await node.complete(await order(), randomDigest());
    const paidBefore = (await visitor.node(node.address)).paid;
    await chain.pass(31 * 86_400);

    await node.complete(await order(), randomDigest());
    await node.complete(await order());
    const [saved, neverStarted, lost] = [await order(), await order(), await order()];
    for (const taskId of [saved, neverStarted, lost]) await payer.market.stopLeases(taskId);
    await node.complete(neverStarted);
    await order(); // the node never claims or closes this one
    await chain.pass(2 * HAND_OVER_SECONDS);
    await node.complete(saved, randomDigest());
    await node.complete(lost);
    await chain.pass(CLAIM_SECONDS + 3_600);
    const newest = await order();

    const { value, coverage } = await readTrackRecords(visitor, [idle.address, node.address]);
    deepEqual(
      value.map((record) => describeTrackRecord(record, coverage)),
      ["no lease ended in the last 30 days", "1 completed, 2 stopped, 3 abandoned in the last 30 days"],
    );
    equal(value[1]?.open, 1);
    const { taskIds, paid } = (await readActivity(visitor, { node: node.address })).value;
    deepEqual([taskIds.length, taskIds[0]], [7, newest]);
    equal(paid, (await visitor.node(node.address)).paid - paidBefore);
    deepEqual((await readActivity(visitor, { node: idle.address })).value.taskIds, []);
  });
});

describe("the explorer's search", () => {
  it("takes ids, their abbreviations, transactions and names, but never a name that imitates an id", async () => {
    const { payer, owner, node } = await aDeal({ name: "Fjord Compute" });
    await registerNode(chain, owner.address, anOffer({ name: node.address.slice(0, 12) }));
    const taskId = await orderTask(payer, [node]);
    const transaction = (await inspect(taskId)).timeline.value[0]?.transaction ?? "";
    const find = async (text: string): Promise<string[]> =>
      (await searchMarket(visitor, text)).map(({ kind, id }) => `${kind} ${id}`);
    for (const text of [
      ` ${taskId.toUpperCase()}\n`,
      `${taskId.slice(0, 6)}…${taskId.slice(-4)}`,
      transaction,
      taskId.slice(2),
      taskId.slice(2, 10),
    ])
      deepEqual(await find(text), [`task ${taskId}`]);
    for (const text of [
      node.address.toLowerCase(),
      node.address.slice(2),
      node.address.slice(0, 12),
      "fjord",
    ])
      deepEqual(await find(text), [`node ${node.address}`]);
    for (const { address } of [payer, owner])
      for (const text of [address, `${address.slice(0, 6)}…${address.slice(-4)}`])
        deepEqual(await find(text), [`account ${address}`]);
    for (const text of ["", "0x", "0xzz", "llama-lora", randomDigest(), randomDigest().slice(0, -1)])
      await rejects(find(text), { code: "NOT_FOUND" });
  });
});
