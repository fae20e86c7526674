import assert from "node:assert/strict";
import { it } from "node:test";
import { findOffers, warningsOf } from "@dekuper/client";
import { freePort } from "../../../devnet/market/src/ports.ts";
import { chain } from "./chain.ts";
import { startConsumer } from "./consumer.ts";
import { startOracle, until } from "./running-oracle.ts";

it("a node whose port is closed sells through the relay that its offer names", async (t) => {
  const hub = await startOracle(t, { config: { relay: { filesPerDay: "1Gi" }, rates: { vCpuHour: "9" } } });
  const announce = [`/ip4/127.0.0.1/tcp/${await freePort()}`];
  const { node, cluster } = await startOracle(t, { config: { announce, relay: { use: "always" } } });
  const offerOf = async () => (await chain.deployer.market.node(node)).offer;
  await until("the offer names the relay", async () => (await offerOf())?.relays?.[0] === hub.node);

  const consumer = await startConsumer(t);
  const { market, links } = consumer;
  const task = await consumer.task({ only: [node] });
  let message = "";
  await until("the relay knows its customer", async () => {
    message = warningsOf(task, (await findOffers({ market, links, task })).offers)[0]?.message ?? "";
    return /allows you 1\.1/.test(message);
  });
  assert.match(message, /^Files will be slow: Test has no open port, so they pass through another node/);

  const taskId = await consumer.run(node);
  await until("the commands run", () => cluster.running === 1);
  cluster.exit();
  await until("the run is over", () => consumer.isOver(node, taskId));
  assert.deepEqual([...(await consumer.fetch(node, taskId)).sink.files.keys()], ["result.txt"]);
  const metrics = await (await fetch(`${hub.oracle.url}/metrics`)).text();
  assert.match(metrics, /event="relayed_bytes"} [1-9]/);
});
