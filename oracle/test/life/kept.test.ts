import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { extendRun, fetchRun, memorySink, rerun } from "@dekuper/client";
import type { TaskFile } from "@dekuper/protocol";
import { memoryRuns } from "../../../packages/client/test/memory-stores.ts";
import { chain } from "./chain.ts";
import { startConsumer } from "./consumer.ts";
import { startOracle, until } from "./running-oracle.ts";

/** Runs a task of an hour to its end, on a machine that is kept for 15 minutes. */
async function startKept(t: TestContext) {
  const daemon = await startOracle(t);
  const { node, cluster } = daemon;
  const consumer = await startConsumer(t);
  const { market, links, key } = consumer;
  const task = await consumer.task({ keep: "15m" });
  const taskId = await consumer.hire(node, task);
  await consumer.start(node, taskId, task);
  const { order, spec, sealedSpec } = task;
  const { ratePerHour = 0n } = (await market.lease(taskId)) ?? {};
  const lease = {
    taskId,
    index: 0,
    node,
    provider: "Test",
    ratePerHour,
    workers: 1,
    duration: 3_600,
    orderBefore: 0,
  };
  const leases = [{ ...lease, sealedSpec: sealedSpec.name }];
  let run = { taskId, orders: [taskId], consumer: consumer.address, order, spec, leases } as Parameters<
    typeof rerun
  >[0]["run"];
  const status = () => consumer.status(node, taskId);
  const finish = async () => {
    await until("the command runs", () => cluster.running === 1);
    cluster.exit();
    await until("the run is over", () => consumer.isOver(node, taskId));
    const sink = memorySink();
    return {
      ...(await fetchRun({ market, links, key, run, sink })),
      log: new TextDecoder().decode(sink.logBytes()),
    };
  };
  const again = async (change: Partial<TaskFile>) => {
    run = await rerun({ market, links, key, store: memoryRuns(), run, task: await consumer.task(change) });
  };
  const ends = () => until("the lease is over", async () => (await market.lease(taskId)) === undefined);
  return {
    daemon,
    node,
    cluster,
    consumer,
    taskId,
    leases,
    status,
    finish,
    again,
    ends,
    first: await finish(),
  };
}

// One at a time, because they move the clock of the chain.
describe("a kept machine", () => {
  it("outlasts a restart of the daemon, and ends by itself with its result on the chain", async (t) => {
    const { daemon, cluster, consumer, taskId, first, status, ends } = await startKept(t);
    daemon.kill();
    await daemon.revive();
    assert.deepEqual([(await status()).keepsUntil, cluster.size], [first.keepsUntil, 1]);
    await chain.pass(901);
    await ends();
    await until("the pods are gone", () => cluster.size === 0);
    assert.equal((await consumer.market.run(taskId)).state, "completed");
  });

  it("runs the next tasks with logs of their own, and gets more time only within the budget", async (t) => {
    const { cluster, consumer, taskId, leases, status, finish, again, ends } = await startKept(t);
    const { market, links } = consumer;
    const made = cluster.made.length;
    const extended = async () => (await market.run(taskId)).leases[0]?.extendedSeconds;
    cluster.log = "second\n";
    await again({ keep: "15m" });
    const second = await finish();
    assert.deepEqual([second.round, second.log, await extended()], [2, "second\n", undefined]);
    await assert.rejects(again({ resources: { duration: "1h", storage: "128Mi" } }), /resources differs/);
    const longer = { resources: { duration: "2h", storage: "64Mi" } };
    await assert.rejects(again({ ...longer, budget: 6 }), { code: "NOT_ALLOWED", message: /budget is 6/ });
    await again({ ...longer, budget: 20 });
    await until("the command runs", () => cluster.running === 1);
    const before = (await extended()) ?? 0;
    assert.ok(before > 0);
    await extendRun({ market, links, run: { taskId, leases }, seconds: 60 });
    assert.deepEqual([(await cluster.observe())[0]?.extendedSeconds, (await status()).attempt], [60, 1]);
    const third = await finish();
    assert.deepEqual(
      [third.round, third.keepsUntil, third.unconfirmed, cluster.made.length],
      [3, undefined, undefined, made],
    );
    await ends();
  });

  it("is released by a stop, and then takes no task", async (t) => {
    const { node, consumer, taskId, again, ends } = await startKept(t);
    await consumer.stop(node, taskId);
    await ends();
    await assert.rejects(again({}), /no longer kept|has no lease/);
  });
});
