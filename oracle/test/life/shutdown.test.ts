import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { chain } from "./chain.ts";
import { startRun } from "./run.ts";
import { until } from "./running-oracle.ts";

const checkpoint = { "last.pt": "step 20" };

describe("a node whose machine goes down", () => {
  it("pauses a run that nobody follows for a reboot, and restarts it from that save", async (t) => {
    const { daemon, cluster, status } = await startRun(t, { checkpoint });
    // A new daemon has not heard from the consumer.
    daemon.kill();
    await daemon.revive();
    await daemon.runs.saveForShutdown({ isReboot: true, signal: t.signal });
    const paused = await status();
    assert.deepEqual([cluster.running, paused.pause?.isSaved, paused.result], [0, true, undefined]);
    assert.ok(paused.checkpoint);

    daemon.kill();
    cluster.lose();
    await daemon.revive();
    await until("the run has restarted", async () => (await status()).attempt === 2);
    assert.deepEqual([cluster.running, (await status()).pause], [1, undefined]);
  });

  it("lets a run save although no daemon has reached the chain, and restarts it after the boot", async (t) => {
    const { daemon, cluster, status } = await startRun(t, { checkpoint, config: { snapshotInterval: 600 } });
    await daemon.saveWithoutChain();
    assert.equal(cluster.running, 0);

    cluster.lose();
    cluster.checkpoint = {};
    // The machine goes down again before the chain is back.
    await daemon.saveWithoutChain();
    await daemon.revive();
    await until("the run has restarted", async () => cluster.running === 1);
    const { attempt, checkpoint: saved, result } = await status();
    assert.deepEqual([attempt, saved !== undefined, result], [2, true, undefined]);
  });

  for (const isReboot of [true, false])
    it(`ends a followed run as drained at a ${isReboot ? "reboot" : "power-off"}, and waits for its supervisor's copy`, async (t) => {
      const { daemon, node, consumer, taskId, status } = await startRun(t, { checkpoint });
      await status();
      let isDone = false;
      const saving = daemon.runs.saveForShutdown({ isReboot, signal: t.signal }).then(() => (isDone = true));
      await until("the run has a result", async () => (await status()).result !== undefined);
      const { ended, checkpoint: saved } = await status();
      assert.deepEqual([ended?.reason, isDone], ["drained", false]);
      assert.equal((await fetch(`${daemon.oracle.url}/readyz`)).ok, false);
      await consumer.links.ask(node, "kept", {
        taskId,
        index: 0,
        checkpoint: saved?.digest ?? assert.fail(),
      });
      await saving;
      assert.equal(daemon.runs.exist(), false);
    });

  it("ends the billing of a run that nobody follows at a power-off, although blocks take time", async (t) => {
    const { daemon, consumer, taskId, status } = await startRun(t, { checkpoint });
    daemon.kill();
    await daemon.revive();
    await chain.control.setIntervalMining({ interval: 2 });
    t.after(() => chain.control.setAutomine(true));
    await daemon.runs.saveForShutdown({ isReboot: false, signal: t.signal });
    assert.equal(await consumer.market.lease(taskId, 0), undefined);
    assert.ok((await status()).checkpoint);
  });
});
