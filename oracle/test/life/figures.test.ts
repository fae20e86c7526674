import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { envelopeOf } from "@dekuper/protocol";
import { chain } from "./chain.ts";
import { startConsumer } from "./consumer.ts";
import { type RunningOracle, startOracle, until } from "./running-oracle.ts";

/** A figure of /metrics. */
async function figure({ oracle }: RunningOracle, name: string): Promise<number> {
  const text = await fetch(`${oracle.url}/metrics`).then((answer) => answer.text());
  const line = text.split("\n").find((one) => one.startsWith(`dekuper_${name} `));
  assert.ok(line, `/metrics has no ${name}`);
  return Number(line.split(" ").at(-1));
}

describe("the figures of a node", () => {
  it("show GPUs sold and free, gas, earnings, and refusals by reason", async (t) => {
    const daemon = await startOracle(t, {
      gpus: 8,
      config: { rates: { gpuHour: "2.00", vCpuHour: "3.60" } },
    });
    const { node, cluster } = daemon;
    const consumer = await startConsumer(t);
    await until("all GPUs are free", async () => (await figure(daemon, "gpus_free")) === 8);
    const { spec } = await consumer.task({ resources: { gpu: 9, duration: "1h" } });
    const offer = await consumer.links.ask(node, "offer", { envelope: envelopeOf(spec) });
    assert.ok("refused" in offer);
    assert.equal(await figure(daemon, 'refusals_total{reason="gpus"}'), 1);

    const resources = { gpu: 2, duration: "1h", storage: "64Mi" };
    const taskId = await consumer.run(node, { workers: 3, resources });
    await until("the commands run", () => cluster.running === 1);
    assert.equal(await figure(daemon, "gpus_sold"), 6);
    // The two differ while a transaction is on its way.
    await until("what is spent and what is left make up its coin", async () => {
      const [spent, left] = [await figure(daemon, "gas_spent_coins"), await figure(daemon, "gas_left_coins")];
      return spent > 0 && Math.abs(spent + left - 1) < 1e-9;
    });

    const { paidUntil } = (await consumer.market.lease(taskId)) ?? assert.fail("The lease is over.");
    await chain.pass(600);
    cluster.exit();
    await until("the run is over", () => consumer.isOver(node, taskId));
    await consumer.fetch(node, taskId);
    const seconds = Number((await consumer.market.head()).timestamp) - paidUntil;
    await until("no GPU is sold", async () => (await figure(daemon, "gpus_sold")) === 0);
    daemon.kill();
    await daemon.revive(); // the chain says what a node has earned when it starts
    const hourly = 3 * (2 * 2 + 3.6);
    const earned = await figure(daemon, "earned_tokens");
    assert.ok(
      earned >= hourly / 6 && earned <= (hourly * (seconds + 1)) / 3_600,
      `${earned} earned in ${seconds} s of ${hourly} an hour`,
    );
  });
});
