import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { connect } from "@dekuper/client/node";
import { envelopeOf, resultDigest } from "@dekuper/protocol";
import { returnAllowance } from "../../../packages/client/src/account/allowance-return.ts";
import type { SpendingKey } from "../../../packages/client/src/model/keys.ts";
import { runInputsOf } from "../../../packages/client/src/task/sources/run-inputs.ts";
import type { PreparedTask } from "../../../packages/client/src/task/task.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { assertOnePod, startConsumer } from "./consumer.ts";
import { type RunningOracle, startOracle, until } from "./running-oracle.ts";

describe("a lease, from offer to result", () => {
  it("runs the command with its inputs, and delivers output and log that the chain confirms", async (t) => {
    const { node, cluster, oracle } = await startOracle(t);
    const consumer = await startConsumer(t);
    const prepared = await consumer.task();
    const since = Date.now();
    const taskId = await consumer.hire(node, prepared);
    const orderMs = Date.now() - since;
    await consumer.start(node, taskId, prepared);
    await until("the command runs", () => cluster.running === 1);
    assert.deepEqual(cluster.received.get(`${taskId}:0`), { "input/seed.txt": "17\n" });
    cluster.exit();
    await until("the run is over", () => consumer.isOver(node, taskId));
    const { statement, sink } = await consumer.fetch(node, taskId);
    assert.equal(statement.outcome, "Success");
    assert.equal(new TextDecoder().decode(sink.files.get("result.txt")), "42\n");
    await until("the cluster is empty", () => cluster.size === 0);
    assertOnePod(cluster.made.length, orderMs);
    const { parts = [] } = (await prepared.inputs?.sealed()) ?? {};
    assert.ok([prepared.sealedSpec, ...parts].every(({ name }) => cluster.preloaded.has(name)));
    const { leases } = await consumer.market.run(taskId);
    assert.equal(leases[0]?.result, resultDigest(statement));
    const status = await fetch(`${oracle.url}/status`).then((answer) => answer.json());
    assert.equal((status as { node: string }).node, node);
  });

  it("gets an earlier run's output from its node, and not through the consumer's machine", async (t) => {
    const [first, second] = [await startOracle(t), await startOracle(t)];
    const consumer = await startConsumer(t);
    const { market, links, key } = consumer;
    const runOn = async ({ node, cluster }: RunningOracle, prepared: PreparedTask) => {
      const taskId = await consumer.hire(node, prepared);
      await consumer.start(node, taskId, prepared);
      await until("the command runs", () => cluster.running === 1);
      cluster.exit();
      await until("the run has ended", async () => (await market.run(taskId)).state === "completed");
      return cluster.received.get(`${taskId}:0`);
    };
    first.cluster.output = { "model/sub/weights": "weights", "model/config": "{}", other: "no" };
    await runOn(first, await consumer.task({ name: "base" }));

    const inputs = [{ from: "run://base/model" }];
    const found = await runInputsOf({ inputs }, { market, links, key });
    const put = t.mock.method(links, "put");
    const next = () => consumer.task({}, found);
    const files = {
      "input/model/sub/weights": "weights",
      "input/model/config": "{}",
      "input/seed.txt": "17\n",
    };
    assert.deepEqual(await runOn(second, await next()), files);
    const contents = found.parts.filter(({ at }) => at !== undefined).map(({ name }) => name);
    const sent = put.mock.calls.map(({ arguments: [, , part] }) => part.name);
    assert.ok(
      contents.length > 0 && !contents.some((name) => sent.includes(name)),
      "a node gave it to the other",
    );
    assert.deepEqual(await runOn(first, await next()), files, "the same node has it already");
  });
});

describe("a node that lists its consumers", () => {
  it("serves those, and prepares no order of another", async (t) => {
    const [listed, other] = [await startConsumer(t), await startConsumer(t)];
    const { node, cluster } = await startOracle(t, { config: { consumers: [listed.address.toLowerCase()] } });
    const { order, spec } = await other.task();
    const envelope = envelopeOf(spec);
    const refusal = { refused: { reason: "not-served" } };
    assert.deepEqual(await other.links.ask(node, "prepare", { order, index: 0, envelope }), refusal);
    const taskId = await listed.run(node);
    await until("the command runs", () => cluster.running === 1);
    assert.deepEqual([...new Set(cluster.made)], [`${taskId}:0`]);
  });

  it("serves a listed account's allowance, and those that it gives, until it is closed", async (t) => {
    const listed = await startConsumer(t);
    const { node, cluster } = await startOracle(t, { config: { consumers: [listed.address] } });
    const { network } = listed.market;
    const give = async (key: SpendingKey, amount: bigint) => {
      await using parent = await connect({ network, key, stateFolder: scratchFolder() });
      const given = await parent.allowances.give("member", amount);
      return startConsumer(t, { ...given, market: parent.account.access(given.address).market });
    };
    const member = await give(listed.key, 50_000_000n);
    const friend = await give(member.key, 10_000_000n);
    const { order, spec } = await friend.task();
    const request = { order, index: 0, envelope: envelopeOf(spec) };
    const refusal = { refused: { reason: "not-served" } };
    assert.equal((await listed.market.node(node)).offer?.readsAllowances, true);
    const taskId = await friend.run(node);
    await until("the command runs", () => cluster.running === 1);
    const { endsAt = 0 } = (await member.market.lease(taskId)) ?? {};
    const extend = () => friend.links.ask(node, "extend", { taskId, index: 0, endsAt: endsAt + 60 });
    await until("the node extends", async () => "extension" in (await extend()));
    await returnAllowance(member, listed.address);
    await until("the node refuses", async () => isDeepStrictEqual(await extend(), refusal));
    assert.deepEqual(await member.links.ask(node, "prepare", request), refusal);
  });
});
