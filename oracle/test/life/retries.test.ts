import assert from "node:assert/strict";
import { it } from "node:test";
import { startRun } from "./run.ts";
import { until } from "./running-oracle.ts";

it("a command without a checkpoint restarts as often as `retries` says, also after the daemon's restart", async (t) => {
  const { daemon, cluster, result } = await startRun(t, { task: { retries: 4 } });
  for (let attempts = 1; attempts <= 5; attempts++) {
    await until("the attempt runs", () => cluster.started.length === attempts && cluster.running === 1);
    if (attempts === 3) daemon.kill();
    cluster.exit(1);
    if (attempts === 3) await daemon.revive();
  }
  assert.deepEqual([(await result()).statement.outcome, cluster.started.length], ["NonZeroExit", 5]);
});
