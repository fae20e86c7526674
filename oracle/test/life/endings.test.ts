import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { quoteTypedData, signedQuote, taskIdOf, taskRegistryAbi, type WorkerState } from "@dekuper/protocol";
import { getAbiItem, zeroHash } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { MAX_FAILED_RESTARTS } from "../../src/leases/plan/run.ts";
import { chain } from "./chain.ts";
import { startConsumer } from "./consumer.ts";
import { startRun } from "./run.ts";
import { startOracle, until } from "./running-oracle.ts";

describe("a run ends", { concurrency: 3 }, () => {
  it("with what it has written and the reason that its consumer gives, when that stops it", async (t) => {
    const { stop, status, result } = await startRun(t);
    const why = { reason: "idle", by: "command" };
    await stop(why);
    const { statement, sink } = await result();
    assert.equal(statement.outcome, "Stopped");
    assert.equal(sink.files.size, 1);
    assert.deepEqual((await status()).ended, why);
  });

  const csv = (...losses: string[]) =>
    `step,loss\n${losses.map((loss, step) => `${step},${loss}\n`).join("")}`;
  const long = Array.from({ length: 20_000 }, (_, step) => `${1 / (step + 1)}`);
  const rows = Array.from({ length: 120_000 }, (_, step) => `${step},${1 / (step + 1)}\n`).join("");
  for (const [what, output, outcome, task] of [
    ["a CSV file ends in NaN", { "logs/metrics.csv": csv("1", "nan", "nan") }, "Diverged"],
    [
      "metrics.jsonl ends in NaN",
      { "metrics.jsonl": [1, 2].map((step) => `{"step":${step},"loss":NaN}\n`).join("") },
      "Diverged",
    ],
    [
      "a CSV file of several megabytes ends in NaN",
      { "metrics.csv": `step,train/box_loss\n${rows}1000000,nan\n1000001,nan\n` },
      "Diverged",
    ],
    [
      "a long CSV file has two overflows, one of them last",
      { "metrics.csv": csv(...long, "nan", "1", "1", "inf") },
      "Success",
    ],
    [
      "that is allowed",
      { "metrics.csv": csv("1", "nan", "nan") },
      "Success",
      { env: { ALLOWED_FINDINGS: "diverged" } },
    ],
  ] as const)
    it(`as ${outcome} if its loss is only in a file, and ${what}`, async (t) => {
      const { cluster, result } = await startRun(t, { ...(task && { task }) });
      cluster.output = output;
      cluster.exit();
      assert.equal((await result()).statement.outcome, outcome);
    });

  it("with its last checkpoint when its command succeeds", async (t) => {
    const { cluster, status, result } = await startRun(t, { config: { snapshotInterval: 3_600 } });
    cluster.checkpoint = { "step.txt": "7" };
    cluster.exit();
    await result();
    assert.notEqual((await status()).checkpoint, undefined);
  });

  it("with the last copy of its files when the kubelet deletes its pod for a full disk", async (t) => {
    const { cluster, status, result } = await startRun(t, { config: { snapshotInterval: 1 } });
    await until("there is an output", async () => (await status()).output !== undefined);
    cluster.evict();
    const { statement, sink } = await result();
    assert.deepEqual(
      [statement.outcome, (await status()).ended],
      ["NonZeroExit", { reason: "task-disk-full" }],
    );
    assert.deepEqual([...sink.files.keys()], ["result.txt"]);
    assert.match(new TextDecoder().decode(sink.logBytes()), /Raise `resources.storage`/);
  });

  it("with a last copy of the other workers' files when it is given up", async (t) => {
    const change = {
      config: { snapshotInterval: 3_600 },
      task: { workers: 2 },
      checkpoint: { "step.txt": "7" },
    };
    const { node, cluster, consumer, taskId, status } = await startRun(t, change);
    for (let attempt = 1; attempt <= MAX_FAILED_RESTARTS + 1; attempt++) {
      await until("the attempt runs", async () => (await status()).attempt === attempt);
      cluster.loseWorker(1);
      cluster.replace(1);
    }
    await until("the node leaves", () => consumer.isOver(node, taskId));
    const { left, newer } = await status();
    assert.equal(left?.reason, "pod-lost");
    for (const copy of [newer?.output, newer?.checkpoint])
      assert.ok((await consumer.links.get(node, copy?.digest ?? zeroHash)).length > 0);
  });

  it("with what the others have written when it is stopped while a worker is lost", async (t) => {
    const { cluster, stop, result } = await startRun(t, { task: { workers: 2 } });
    cluster.loseWorker(1);
    await stop();
    const { statement, sink } = await result();
    assert.equal(statement.outcome, "Stopped");
    assert.deepEqual([...sink.files.keys()], ["result.txt"]);
  });

  it("at once if the journal has no signed price, so that a stolen key gets no compute", async (t) => {
    const { node, cluster, operator } = await startOracle(t);
    const consumer = await startConsumer(t);
    const { order } = await consumer.task();
    const { deployment } = chain.network;
    const taskId = taskIdOf(deployment, consumer.address, order);
    const terms = { taskId, index: 0, ratePerHour: 0n, expiry: 2 ** 32 - 1, nonce: 7n << 64n };
    const signature = await privateKeyToAccount(operator).signTypedData(quoteTypedData(deployment, terms));
    await consumer.market.createTask(order, [signedQuote(terms, signature)]);
    await until("the node leaves", async () => (await consumer.market.lease(taskId)) === undefined);
    assert.deepEqual([cluster.made.length, node], [0, privateKeyToAccount(operator).address]);
  });
});

/** The daemon takes checkpoints all the time. */
const saving = { config: { snapshotInterval: 1 }, checkpoint: { "step.txt": "7" } };

/** Waits until the consumer sees an attempt, and how each worker is. */
const untilSeen = (
  { status }: Pick<Awaited<ReturnType<typeof startRun>>, "status">,
  attempt: number,
  workers: readonly WorkerState[],
) =>
  until("the consumer sees it", async () => {
    const seen = await status();
    return seen.attempt === attempt && `${seen.workers}` === `${workers}`;
  });

describe("a run goes on", { concurrency: 3 }, () => {
  it("from its last checkpoint when all its pods are lost", async (t) => {
    const { cluster, taskId, saved, result } = await startRun(t, saving);
    await saved();
    cluster.lose();
    await until("the command runs again", () => cluster.started.length === 2);
    const files = cluster.received.get(`${taskId}:0`);
    assert.deepEqual(files, { "input/seed.txt": "17\n", "checkpoint/step.txt": "7" });
    cluster.exit();
    const { sink } = await result();
    assert.equal(new TextDecoder().decode(sink.logBytes()), "hello\nhello\n");
  });

  it("without a lost worker while there is no room for another, and takes it back", async (t) => {
    const run = await startRun(t, { ...saving, task: { workers: "2-3" } });
    const { cluster, taskId } = run;
    await run.saved();
    cluster.loseWorker(0);
    await until("the others run again", () => cluster.started.length === 2);
    assert.equal(cluster.received.get(`${taskId}:0`)?.["checkpoint/step.txt"], "7");
    await untilSeen(run, 2, ["lost", "running", "running"]);
    cluster.replace(0);
    await until("all run again", () => cluster.started.length === 3);
    await untilSeen(run, 3, ["running", "running", "running"]);
    cluster.exit();
    assert.equal((await run.result()).statement.outcome, "Success");
  });

  it("at all workers when one is lost, in the pods that are left", async (t) => {
    const run = await startRun(t, { ...saving, task: { workers: 3 } });
    const { cluster, result } = run;
    const made = cluster.made.length;
    await run.saved();
    cluster.replace(1);
    await until("the commands run again", () => cluster.started.length === 2);
    await untilSeen(run, 2, ["running", "running", "running"]);
    assert.equal(cluster.made.length, made);
    cluster.exit();
    const { sink } = await result();
    const logs = [0, 1].map((rank) => new TextDecoder().decode(sink.logBytes(rank)));
    assert.deepEqual(logs, ["hello\nhello\n", "hello\nhello\n"]);
  });

  it("from its last checkpoint when its command fails, and ends when it fails without a new one", async (t) => {
    const { cluster, result } = await startRun(t, { checkpoint: { "step.txt": "7" } });
    cluster.exit(1);
    await until("the command runs again", () => cluster.started.length === 2 && cluster.running === 1);
    cluster.exit(1);
    const { statement } = await result();
    assert.deepEqual([statement.outcome, statement.exitCode], ["NonZeroExit", 1]);
  });
});

// One at a time, because they move the clock of the chain that all share.
describe("as the chain's time passes, a run", () => {
  it("ends with what it has written when its consumer stops it on chain", async (t) => {
    const { consumer, taskId, result } = await startRun(t);
    await consumer.market.stopLeases(taskId);
    await chain.pass(61);
    assert.equal((await result()).statement.outcome, "Stopped");
  });

  it("ends without pay for a result within a minute if the cluster refuses its pod", async (t) => {
    const { node, cluster } = await startOracle(t);
    const consumer = await startConsumer(t);
    const prepared = await consumer.task();
    const taskId = await consumer.hire(node, prepared);
    const made = cluster.made.length;
    cluster.refusal = "ImagePullBackOff";
    cluster.lose();
    await until("the cluster refuses the pod", () => cluster.made.length > made);
    await chain.pass(31);
    await until("the node leaves", () => consumer.isOver(node, taskId));
    assert.deepEqual((await consumer.status(node, taskId)).left, {
      reason: "pod-refused",
      has: "ImagePullBackOff",
    });
    await until("the chain knows it", async () => (await consumer.market.lease(taskId)) === undefined);
    assert.equal((await consumer.market.run(taskId)).leases[0]?.result, undefined);
  });

  it("goes on while its output of some moments ago can be fetched, with a claim at half of the prepaid time that names the kept checkpoint", async (t) => {
    const { node, cluster, consumer, taskId, saved, status } = await startRun(t, saving);
    await saved();
    const output = async () => (await status()).output;
    await until("there is an output", async () => (await output()) !== undefined);
    const first = await output();
    cluster.output = { "result.txt": "43\n" };
    await until("there is a newer one", async () => (await output())?.digest !== first?.digest);
    assert.ok((await consumer.links.get(node, first?.digest ?? zeroHash)).length > 0);

    const { checkpoint } = await status();
    await consumer.links.ask(node, "kept", { taskId, index: 0, checkpoint: checkpoint?.digest ?? zeroHash });
    await chain.pass(1_801);
    const event = getAbiItem({ abi: taskRegistryAbi, name: "LeaseClaimed" });
    const claims = () =>
      consumer.market.publicClient.getLogs({ event, args: { taskId }, fromBlock: 0n, strict: true });
    await until("the node claims", async () => (await claims()).length > 0);
    assert.equal((await claims())[0]?.args.checkpoint, checkpoint?.digest);
    assert.equal(cluster.running, 1);
  });
});
