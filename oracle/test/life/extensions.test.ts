import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { extendRun } from "@dekuper/client";
import { MAX_RUN_SECONDS } from "@dekuper/protocol";
import { chain } from "./chain.ts";
import { startRun } from "./run.ts";
import { until } from "./running-oracle.ts";

type Started = Awaited<ReturnType<typeof startRun>>;

const extend = ({ consumer: { market, links }, node, taskId }: Started, seconds: number) =>
  extendRun({ market, links, run: { taskId, leases: [{ taskId, index: 0, node }] }, seconds });

/** Lets time pass in steps, in each of which the node claims. */
async function pass({ consumer, taskId }: Started, seconds: number): Promise<void> {
  for (let left = seconds; left > 0; left -= 1_800) {
    await chain.pass(1_800);
    const { timestamp } = await consumer.market.head();
    await until(
      "the node claims",
      async () => ((await consumer.market.lease(taskId))?.paidUntil ?? 0) >= timestamp,
    );
  }
}

describe("an extension", () => {
  it("lets the command outlive its ordered hour, also after a restart, and a later stop is no time limit", async (t) => {
    const run = await startRun(t, { checkpoint: { step: "1" } });
    const { daemon, cluster, consumer, taskId, status } = run;
    await extend(run, 4 * 3_600);
    const isExtended = async () => (await status()).extendedSeconds === 4 * 3_600;
    await until("the commands have more time", isExtended);
    daemon.kill();
    await daemon.revive();
    await pass(run, 5_400);
    cluster.exit(1);
    await until("the command runs again", () => cluster.started.length === 2);
    await until("the new attempt has more time too", isExtended);
    await chain.pass(10);
    await consumer.market.stopLeases(taskId);
    assert.equal((await run.result()).statement.outcome, "Stopped");
    await assert.rejects(extend(run, 60), { code: "WRONG_STATE", message: /has ended/ });
  });

  it("can add exactly the time that the status names, if the owner limits the length of runs", async (t) => {
    const run = await startRun(t, { config: { maxDuration: "3h" } });
    const seconds = (await run.status()).extendableSeconds ?? assert.fail();
    await assert.rejects(extend(run, seconds + 1), { message: /is the most/ });
    assert.ok((await extend(run, seconds)).isConfirmed);
  });

  it("is declined beyond 30 days, and by a node that is stopping its run", async (t) => {
    const run = await startRun(t);
    await assert.rejects(extend(run, MAX_RUN_SECONDS), { code: "WRONG_STATE", message: /is the most/ });
    t.mock.method(run.cluster, "stopMain", async () => undefined);
    await run.stop();
    await assert.rejects(extend(run, 60), { code: "WRONG_STATE", message: /is about to/ });
    assert.equal((await run.consumer.market.run(run.taskId)).leases[0]?.extendedSeconds, undefined);
  });
});

describe("a node that its owner has handed over", () => {
  it("starts again with its old configuration, and earns for the successor", async (t) => {
    const { daemon, node, cluster, result } = await startRun(t);
    const heir = await chain.account();
    await chain.deployer.market.nameSuccessor(node, heir.address);
    await heir.market.takeOver(node);
    daemon.kill();
    await daemon.revive();
    cluster.exit();
    await result();
    assert.ok((await heir.market.funds(heir.address)).free > 0n);
  });
});
