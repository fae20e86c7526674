import assert from "node:assert/strict";
import { it } from "node:test";
import { startRun } from "./run.ts";
import { until } from "./running-oracle.ts";

it("a daemon stops a silent run that nobody follows and saves its work, also after its own restart", async (t) => {
  const { daemon, cluster, status, result } = await startRun(t, {
    config: { snapshotInterval: 3_600 },
    task: { idle: "1s" },
    checkpoint: { "step.txt": "7" },
  });
  daemon.kill();
  await daemon.revive();
  await until("the commands are stopped", () => cluster.running === 0);
  const { statement, sink } = await result();
  const { ended, checkpoint } = await status();
  assert.deepEqual([statement.outcome, ended], ["Stopped", { reason: "idle", by: "node" }]);
  assert.deepEqual([[...sink.files.keys()], cluster.started.length], [["result.txt"], 1]);
  assert.notEqual(checkpoint, undefined);
});
