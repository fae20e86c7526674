/** A daemon starts on the state of one with another protocol number. test/releases does so with a real release. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { describe, it } from "node:test";
import { taskIdOf } from "@dekuper/protocol";
import { requireDrained } from "../../src/leases/upgrade.ts";
import { chain } from "./chain.ts";
import { startRun } from "./run.ts";
import { type RunningOracle, until } from "./running-oracle.ts";

const journalOf = (daemon: RunningOracle): string => join(daemon.stateDir(), "oracle.sqlite");

function killAsOtherProtocol(daemon: RunningOracle): void {
  daemon.kill();
  using db = new DatabaseSync(journalOf(daemon));
  db.exec("UPDATE leases SET terms = json_remove(terms, '$.protocol')");
}

async function passTime(seconds: number): Promise<void> {
  await chain.control.increaseTime({ seconds });
  await chain.control.mine({ blocks: 1 });
}

describe("a daemon with a new protocol number", () => {
  it("refuses a paid run, and keeps its last snapshot once the consumer has stopped it on the chain", async (t) => {
    const { daemon, cluster, consumer, taskId, status, saved } = await startRun(t, {
      checkpoint: { step: "7" },
    });
    await saved();
    const { checkpoint } = await status();
    killAsOtherProtocol(daemon);
    const before = readFileSync(journalOf(daemon));
    await assert.rejects(daemon.revive(), {
      code: "WRONG_STATE",
      message: new RegExp(taskId.slice(0, 10)),
      hint: /node drain/,
    });
    assert.deepEqual([readFileSync(journalOf(daemon)), cluster.running], [before, 1]);

    await consumer.market.stopLeases(taskId);
    await passTime(60); // a lease lasts at least a minute
    const withoutChain = { ...daemon.config, stateDir: daemon.stateDir() };
    await assert.rejects(requireDrained(withoutChain), { hint: /The chain does not answer/ });
    await daemon.revive();
    await until("the lease is settled", async () => (await consumer.market.lease(taskId)) === undefined);
    await until("the pods are gone", () => cluster.size === 0);
    assert.partialDeepStrictEqual(await status(), { phase: "over", checkpoint });
  });

  it("drops a prepared order, and ends at once one that arrives for an earlier quote", async (t) => {
    const { daemon, node, cluster, consumer, stop, result } = await startRun(t);
    await stop();
    await result();
    const [prepared, quoted] = [await consumer.task(), await consumer.task({ name: "quoted" })];
    for (const task of [prepared, quoted]) await consumer.prepare(node, task);
    const taskId = taskIdOf(chain.network.deployment, consumer.address, quoted.order);
    const answer = await consumer.links.ask(node, "quote", { taskId, index: 0 });
    assert.ok("quote" in answer);
    killAsOtherProtocol(daemon);
    await daemon.revive();
    await consumer.market.createTask(quoted.order, [answer.quote]);
    await until("the lease is settled", async () => (await consumer.market.lease(taskId)) === undefined);
    await until("the pods are gone", () => cluster.size === 0);
    assert.equal(cluster.started.length, 1);
  });

  it("refuses a kept machine only while it is paid for, and then still delivers its result", async (t) => {
    const { daemon, cluster, result } = await startRun(t, { task: { keep: "15m" } });
    cluster.exit();
    const { statement } = await result();
    killAsOtherProtocol(daemon);
    await assert.rejects(daemon.revive(), { code: "WRONG_STATE" });
    await passTime(86_400);
    await daemon.revive();
    await until("the pods are gone", () => cluster.size === 0);
    assert.deepEqual((await result()).statement, statement);
  });
});
