import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { extendRun, fetchRun, memorySink } from "@dekuper/client";
import { coinToSend, envelopeOf, gasOf, readGasPrices, resultDigest } from "@dekuper/protocol";
import { type Hex, parseEther } from "viem";
import { RpcFault } from "../chain/rpc-server.ts";
import { chain } from "./chain.ts";
import { startConsumer } from "./consumer.ts";
import { startRun } from "./run.ts";
import { type RunningOracle, startOracle, until } from "./running-oracle.ts";

const request = (method: string, ...params: unknown[]) =>
  (chain.control.request as (call: object) => Promise<unknown>)({ method, params });

/** Takes the newest blocks back. Their transactions are lost. Returns them, raw. */
async function reorg(depth: number): Promise<Hex[]> {
  const raw: Hex[] = [];
  const head = Number(await request("eth_blockNumber"));
  for (let number = head - depth + 1; number <= head; number++) {
    const block = (await request("eth_getBlockByNumber", `0x${number.toString(16)}`, false)) as {
      transactions: Hex[];
    };
    for (const hash of block.transactions)
      raw.push((await request("eth_getRawTransactionByHash", hash)) as Hex);
  }
  await request("anvil_reorg", depth, []);
  return raw;
}

/** Waits until the daemon has looked at the chain several times more. */
async function looks({ rpc }: RunningOracle): Promise<void> {
  const enough = rpc.requests + 10;
  await until("the daemon looks", () => rpc.requests >= enough);
}

describe("a reorg", () => {
  it("that takes back the hire lets the command run on until the order returns", async (t) => {
    const { daemon, cluster, result } = await startRun(t);
    const [order] = await reorg(1);
    assert.ok(order);
    await looks(daemon);
    assert.equal(cluster.running, 1);
    await request("eth_sendRawTransaction", order);
    cluster.exit();
    await result();
    assert.equal(cluster.started.length, 1);
  });

  it("that takes the hire back for good ends the command once the quote has expired", async (t) => {
    const { cluster, status } = await startRun(t);
    await reorg(1);
    await chain.pass(150);
    await until("the cluster is empty", () => cluster.size === 0);
    assert.equal((await status()).left?.reason, "order-vanished");
  });

  it("of 1 or 12 blocks that takes back the completion has it sent again", async (t) => {
    const { daemon, cluster, consumer, taskId, result } = await startRun(t);
    cluster.exit();
    const { statement } = await result();
    for (const depth of [1, 12]) {
      await chain.control.mine({ blocks: depth - 1 });
      await looks(daemon);
      // It must not send the completion again before the test has seen that it is gone.
      daemon.rpc.mood = "down";
      await reorg(depth);
      assert.ok(await consumer.market.lease(taskId), "the completion was taken back");
      daemon.rpc.mood = "answers";
      await until("it is mined again", async () => (await consumer.market.lease(taskId)) === undefined);
      assert.equal((await consumer.market.run(taskId)).leases[0]?.result, resultDigest(statement));
    }
  });
});

describe("a chain that stops producing blocks", () => {
  it("frees the machine and keeps the result, and pays the node when it continues", async (t) => {
    const { node, cluster, consumer, taskId, status } = await startRun(t);
    await request("evm_setAutomine", false);
    t.after(() => request("evm_setAutomine", true));
    cluster.exit();
    await until("the cluster is empty", () => cluster.size === 0);
    assert.ok((await status()).result);
    await request("evm_setAutomine", true);
    await chain.control.mine({ blocks: 1 });
    await consumer.fetch(node, taskId);
  });
});

describe("a node without gas", () => {
  it("for the claims of a long run refuses that, also as an extension, and takes a short one", async (t) => {
    const { daemon, node, consumer, taskId } = await startRun(t);
    const { market, links } = consumer;
    const prices = await readGasPrices(market.publicClient, market.network.deployment);
    await chain.control.setBalance({ address: node, value: 0n });
    const readiness = () => fetch(`${daemon.oracle.url}/readyz`);
    await until("it is not ready", async () => (await readiness()).status !== 200);
    assert.match(await (await readiness()).text(), new RegExp(`Send [\\d.]+ ETH to ${node} on chain 31337`));
    await chain.control.setBalance({
      address: node,
      value: 5n * coinToSend(gasOf("complete", prices), prices),
    });
    await until("it is ready", async () => (await readiness()).status === 200);
    const short = envelopeOf((await consumer.task()).spec);
    assert.ok("ratePerHour" in (await links.ask(node, "offer", { envelope: short })));
    assert.deepEqual(await links.ask(node, "offer", { envelope: { ...short, duration: 72 * 3_600 } }), {
      refused: { reason: "no-gas" },
    });
    const run = { taskId, leases: [{ taskId, index: 0, node }] };
    await assert.rejects(extendRun({ market, links, run, seconds: 48 * 3_600 }), /too little coin for gas/);
  });

  it("stops selling, hands over its signed result, and sells again once it has coin", async (t) => {
    const { daemon, node, cluster, consumer, taskId, status } = await startRun(t);
    const readiness = async () => (await fetch(`${daemon.oracle.url}/readyz`)).status;
    await chain.control.setBalance({ address: node, value: 0n });
    await until("it is not ready", async () => (await readiness()) !== 200);
    const envelope = envelopeOf((await consumer.task()).spec);
    assert.deepEqual(await consumer.links.ask(node, "offer", { envelope }), {
      refused: { reason: "no-gas" },
    });

    cluster.exit();
    await until("the result is signed", async () => (await status()).result !== undefined);
    const { market, links, key } = consumer;
    const lease: typeof market.lease = async (...which) => {
      const state = await market.lease(...which);
      return state && { ...state, endsAt: Math.floor(Date.now() / 1000) - 3_600 }; // stopped an hour ago
    };
    const [run, sink] = [{ taskId, leases: [{ taskId, index: 0, node }] }, memorySink()];
    const { unconfirmed } = await fetchRun({ market: { ...market, lease }, links, key, run, sink });
    assert.deepEqual([unconfirmed, [...sink.files.keys()]], [[node], ["result.txt"]]);

    await chain.control.setBalance({ address: node, value: parseEther("1") });
    await until("it is ready", async () => (await readiness()) === 200);
  });
});

describe("RPCs", { concurrency: true }, () => {
  it("that differ about a hire start no command; it starts once they agree", async (t) => {
    const daemon = await startOracle(t, { rpcs: 2 });
    const { node, cluster, rpcs } = daemon;
    const consumer = await startConsumer(t);
    const prepared = await consumer.task();
    await consumer.prepare(node, prepared);
    const liar = rpcs[1];
    assert.ok(liar);
    const before = await request("eth_blockNumber");
    // It answers every call from the state before the order.
    liar.handlers.set("eth_call", (call: object) => request("eth_call", call, before));
    const taskId = await consumer.hire(node, prepared);
    await consumer.start(node, taskId, prepared);
    await looks(daemon);
    assert.equal(cluster.running, 0);
    liar.handlers.clear();
    await until("the command runs", () => cluster.running === 1);
  });

  it("of which one each is down, limited, hangs or answers garbage, and the last is pruned, cost nothing", async (t) => {
    const moods = ["down", "limited", "hangs", "garbage", "answers"] as const;
    const { node, cluster, rpcs } = await startOracle(t, { rpcs: moods.length });
    for (const [index, rpc] of rpcs.entries()) rpc.mood = moods[index] ?? "answers";
    rpcs.at(-1)?.handlers.set("eth_getLogs", () => {
      throw new RpcFault(-32000, "history has been pruned for this block");
    });
    const consumer = await startConsumer(t);
    const taskId = await consumer.run(node);
    await until("the command runs", () => cluster.running === 1);
    cluster.exit();
    await until("the run is over", () => consumer.isOver(node, taskId));
    await consumer.fetch(node, taskId);
  });

  it("that are all away let the command run on, and its result is safe", async (t) => {
    const { daemon, cluster, status, result } = await startRun(t);
    daemon.rpc.mood = "down";
    await looks(daemon);
    assert.equal(cluster.running, 1);
    cluster.exit();
    await until("the result is safe", async () => (await status()).result !== undefined);
    daemon.rpc.mood = "answers";
    await result();
  });
});

// It moves the clock of the whole process, so no other test may run beside it.
it("RPCs that stay away let the command use its prepaid time, and its work is saved before that ends", async (t) => {
  const { daemon, cluster, status, result } = await startRun(t, {
    task: { resources: { duration: "6h" } },
    checkpoint: { step: "7" },
  });
  const { now } = Date;
  const clock = t.mock.method(Date, "now", now);
  const skip = (minutes: number) => clock.mock.mockImplementation(() => now() + minutes * 60_000);
  daemon.rpc.mood = "down";
  await looks(daemon);
  skip(45);
  await looks(daemon);
  assert.equal(cluster.running, 1);
  skip(56);
  await until("the machine is free", () => cluster.size === 0);
  assert.ok((await status()).checkpoint);
  daemon.rpc.mood = "answers";
  assert.equal((await result()).statement.outcome, "OutOfMoney");
});
