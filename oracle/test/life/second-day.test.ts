import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { envelopeOf, type TaskFile } from "@dekuper/protocol";
import { writeDrain } from "../../src/offers/availability/drain.ts";
import { readEarnings, readRequests } from "../../src/storage/sales/reports.ts";
import { chain } from "./chain.ts";
import { startConsumer } from "./consumer.ts";
import { said, startOracle, until } from "./running-oracle.ts";

const always = { from: 0, until: 2 ** 40 };

describe("a node on its second day", () => {
  it("still knows what a run has used, and when its result goes", async (t) => {
    const daemon = await startOracle(t, { killAt: ["result"] });
    const { node } = daemon;
    const consumer = await startConsumer(t);
    const lease = { taskId: await consumer.run(node), index: 0 };
    const usage = () => consumer.links.ask(node, "usage", lease);
    await until("it has a sample", async () => (await usage()).samples.length > 0);
    await consumer.links.ask(node, "stop", lease);
    await daemon.outliveKills();
    await until("the run is over", () => consumer.isOver(node, lease.taskId));
    assert.equal((await usage()).samples[0]?.[4], 1024);
    assert.ok(((await consumer.status(node, lease.taskId)).deletesAt ?? 0) > Date.now() / 1000 + 6 * 86_400);
  });

  it("follows its settings and its capacity, drains, and knows what it has earned", async (t) => {
    const daemon = await startOracle(t, { gpus: 8, config: { rates: { gpuHour: "2", vCpuHour: "0" } } });
    const { node, cluster, settings } = daemon;
    const consumer = await startConsumer(t);
    const answerTo = async (duration: string) => {
      const resources: TaskFile["resources"] = { gpu: 1, duration };
      const answer = await consumer.links.ask(node, "offer", {
        envelope: envelopeOf((await consumer.task({ resources })).spec),
      });
      return "refused" in answer ? answer.refused.reason : answer.ratePerHour;
    };
    const offer = async () => (await consumer.market.node(node)).offer;
    const readyz = async () => (await fetch(`${daemon.oracle.url}/readyz`)).text();
    const taskId = await consumer.run(node, { resources: { gpu: 2, duration: "1h", storage: "64Mi" } });
    await until("the command runs", () => cluster.running === 1);

    Object.assign(settings, {
      rates: { gpus: { H100: "3" }, vCpuHour: "0" },
      maxDuration: "2h",
      partsPort: 1,
    });
    await until("the chain has the new price", async () => (await offer())?.rates.gpuHour === 3_000_000n);
    await until("it asks the new price", async () => (await answerTo("2h")) === 3_000_000n);
    await until("it takes no longer run", async () => (await answerTo("3h")) === "too-long");
    assert.ok(said.some((line) => /^settings-not-applied .*partsPort/.test(line)));
    const warnings = async () => {
      const response = await fetch(`${daemon.oracle.url}/status`);
      return JSON.parse(await response.text()).configWarnings;
    };
    assert.deepEqual(await warnings(), [
      { words: "changes to partsPort are not in effect", hint: "Restart the daemon to apply them." },
    ]);
    Object.assign(settings, { maxDuration: "soon", partsPort: 0 });
    await until("it names the mistake", () => said.some((line) => line.startsWith("settings-invalid")));
    await until("it keeps the former settings", async () => (await answerTo("3h")) === "too-long");
    assert.match((await warnings())[0].words, /cannot be reloaded/);
    settings.maxDuration = "2h";
    await until("the warning is gone", async () => (await warnings()).length === 0);

    const by = Math.floor(Date.now() / 1000) + 7_200;
    writeDrain(daemon.stateDir(), { by });
    await until("the consumer has notice", async () => (await consumer.status(node, taskId)).drainAt === by);
    cluster.gpus = 4;
    daemon.kill();
    await daemon.revive();
    await until("it is still drained", async () => (await answerTo("1h")) === "draining");
    assert.match(await readyz(), /drained for maintenance\n`dekuper node resume`/);
    assert.equal((await offer())?.machines[0]?.gpus, 4);
    assert.equal(cluster.running, 1);
    await chain.pass(900);
    writeDrain(daemon.stateDir(), { by: 0 });
    await until("the run is over", () => consumer.isOver(node, taskId));
    assert.deepEqual((await consumer.status(node, taskId)).ended, { reason: "drained", by: "node" });
    const { statement, sink } = await consumer.fetch(node, taskId);
    assert.deepEqual([statement.outcome, [...sink.files.keys()]], ["Stopped", ["result.txt"]]);
    writeDrain(daemon.stateDir(), undefined);
    await until("it sells again", async () => (await readyz()) === "ok\n");

    const { paid } = await consumer.market.node(node);
    assert.ok(paid >= 1_000_000n && paid < 2_000_000n, "a quarter of an hour at the old price");
    const lines = () => readEarnings(daemon.stateDir(), always);
    await until(
      "its records have all pay",
      () => lines().reduce((sum, { earned, fee }) => sum + earned + fee, 0n) === paid,
    );
    assert.partialDeepStrictEqual(lines()[0], { model: "H100", consumer: consumer.address });
    assert.partialDeepStrictEqual(readRequests(daemon.stateDir(), always), [{ outcome: "taken", count: 1 }]);
    const metrics = async () => (await fetch(`${daemon.oracle.url}/metrics`)).text();
    await until("its metric has the pay", async () =>
      (await metrics()).includes(`dekuper_earned_tokens ${Number(paid) / 1e6}\n`),
    );
  });

  it("announces other machines and another isolation without a restart", async (t) => {
    const { node, cluster } = await startOracle(t, {
      gpus: 8,
      config: { rates: { gpuHour: "2", vCpuHour: "0" } },
    });
    const consumer = await startConsumer(t);
    const envelope = envelopeOf((await consumer.task()).spec);
    const offer = async () => {
      // A question makes the node look at its cluster sooner.
      await consumer.links.ask(node, "offer", { envelope }).catch(() => undefined);
      return (await consumer.market.node(node)).offer;
    };
    assert.equal((await offer())?.machines[0]?.gpus, 8);
    Object.assign(cluster, { gpus: 6, isolation: "user-namespace" });
    await until("the chain has fewer GPUs", async () => (await offer())?.machines[0]?.gpus === 6);
    assert.equal((await offer())?.isolation, "user-namespace");
    cluster.isolation = "container";
    await until("the chain has the weaker isolation", async () => (await offer())?.isolation === "container");
  });

  it("warns of an order whose pod does not start, and counts it", async (t) => {
    const { node, cluster, oracle } = await startOracle(t);
    const consumer = await startConsumer(t);
    const failures = async () =>
      Number(
        /^dekuper_pod_failures_total (\d+)$/m.exec(await (await fetch(`${oracle.url}/metrics`)).text())?.[1],
      );
    assert.equal(await failures(), 0);
    cluster.refusal = "CreateContainerError";
    const { order, spec } = await consumer.task();
    const request = { order, index: 0, envelope: envelopeOf(spec) };
    await until("the node refuses the order", async () => {
      await chain.pass(2);
      const answer = await consumer.links.ask(node, "prepare", request).catch(() => undefined);
      return answer !== undefined && "refused" in answer && answer.refused.reason === "pod-refused";
    });
    assert.ok(
      said.some((line) => /^pod-not-started .*CreateContainerError.*dekuper node doctor/s.test(line)),
    );
    assert.ok((await failures()) > 0);
  });
});
