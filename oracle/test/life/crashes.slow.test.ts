import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { assertOnePod, startConsumer } from "./consumer.ts";
import { startRun } from "./run.ts";
import { startOracle, until } from "./running-oracle.ts";

/** Everything that the daemon writes down on the way, in order. */
const STEPS = [
  "prepared",
  "quoted",
  "hired",
  "key",
  "started",
  "ended",
  "result",
  "prepared:complete",
  "sent:complete",
  "completed",
  "torn_down",
] as const;

/** The steps are dealt out to this many leases, so that a daemon takes some undisturbed before the next kill. */
const LEASES = 3;

// One at a time: the daemons share this process, and each start holds up the others' orders.
describe("kill -9 of the daemon", () => {
  for (let lease = 0; lease < LEASES; lease++) {
    const killAt = STEPS.filter((_, index) => index % LEASES === lease);
    it(`right after each of ${killAt.join(", ")} costs no lease: one pod, one command, one result`, async (t) => {
      const daemon = await startOracle(t, { killAt });
      const { node, cluster } = daemon;
      const revived = daemon.outliveKills();
      const consumer = await startConsumer(t);
      const since = Date.now();
      const taskId = await consumer.run(node);
      const orderMs = Date.now() - since;
      await until("the command runs", () => cluster.running === 1);
      cluster.exit();
      await revived;
      await until("the run is over", () => consumer.isOver(node, taskId));
      const { statement } = await consumer.fetch(node, taskId);
      assert.equal(statement.outcome, "Success");
      await until("the cluster is empty", () => cluster.size === 0);
      assertOnePod(cluster.made.length, orderMs);
      assert.equal(cluster.started.length, 1);
    });
  }

  it("right after each of saved, restarted lets a command that has failed go on from its checkpoint, once", async (t) => {
    const change = { killAt: ["saved", "restarted"], checkpoint: { "step.txt": "7" } };
    const { daemon, cluster, result } = await startRun(t, change);
    const made = cluster.made.length;
    cluster.exit(1);
    await daemon.outliveKills();
    await until("the command runs again", () => cluster.running === 1);
    cluster.exit();
    assert.equal((await result()).statement.outcome, "Success");
    assert.deepEqual([cluster.made.length, cluster.started.length], [made, 2]);
  });
});

describe("a daemon that is told to end while it starts", () => {
  it("leaves no port open, so the next one starts", async (t) => {
    let starts = 0;
    const { oracle } = await startOracle(t, { whileStarting: (kill) => starts++ === 0 && kill() });
    assert.equal(starts, 2);
    assert.equal((await fetch(`${oracle.url}/healthz`)).status, 200);
  });
});
