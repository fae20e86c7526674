import assert from "node:assert/strict";
import { it } from "node:test";
import { startConsumer } from "./consumer.ts";
import { startOracle, until } from "./running-oracle.ts";

const id = `0x${"96".repeat(32)}` as const;
const seats = ["trainer", "rollout"].map((name) => ({ name, role: name, workers: 1 }));

it("a replica's daemon ends its billing after the lead's end, without a client and after its own restart", async (t) => {
  const [first, second] = [await startOracle(t), await startOracle(t)];
  const consumer = await startConsumer(t);
  const members = [];
  for (const [seat, { node, cluster }] of [first, second].entries()) {
    cluster.reachesPods = true;
    const taskId = await consumer.run(node, { group: { id, seat, seats } });
    await until("it runs without waiting for the other", () => cluster.running === 1);
    members.push({ site: seat, node, taskId, index: 0 });
  }
  for (const { node, taskId, index } of members)
    await consumer.links.ask(node, "members", { taskId, index, members });
  const [lead = assert.fail(), replica = assert.fail()] = members;

  second.kill();
  first.cluster.exit(0);
  await until("the lead is gone", () => first.cluster.size === 0);
  await second.revive();
  await until("the replica is gone", () => second.cluster.size === 0);

  const { statement, sink } = await consumer.fetch(replica.node, replica.taskId);
  const { ended } = await consumer.status(replica.node, replica.taskId);
  assert.deepEqual([statement.outcome, ended], ["Stopped", { reason: "lead-ended", by: "node" }]);
  assert.deepEqual([...sink.files.keys()], ["result.txt"]);
  const leadEndedAt = (await consumer.fetch(lead.node, lead.taskId)).statement.endedAt;
  assert.ok(statement.endedAt - leadEndedAt < 120);
});
