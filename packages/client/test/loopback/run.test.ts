import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { after, afterEach, beforeEach, describe, it } from "node:test";
import {
  fetchRun,
  findOffers,
  findRun,
  isSameWork,
  memorySink,
  replaceRun,
  startRun,
  watchRun,
} from "@dekuper/client";
import {
  DekuperError,
  decodeSpec,
  parseTaskFile,
  type RunStatus,
  specDigest,
  TaskKey,
} from "@dekuper/protocol";
import { type Address, hexToBytes, stringToBytes } from "viem";
import type { Market } from "../../src/chain/market.ts";
import { bytesFile } from "../../src/data/sources.ts";
import type { StartProgress } from "../../src/lease/order/start-options.ts";
import type { RunEvent } from "../../src/lease/watch/watch-options.ts";
import { runName, type SpendingKey } from "../../src/model/keys.ts";
import { formatProviderNames } from "../../src/model/run.ts";
import { type PreparedTask, prepareTask } from "../../src/task/task.ts";
import type { PeerConnections } from "../../src/transport/connections.ts";
import { awaitAllOffers } from "../all-offers.ts";
import { aRun } from "../builders.ts";
import { startTestChain } from "../chain.ts";
import { newConsumer, startProvider } from "../fake-provider.ts";
import { memoryRuns } from "../memory-stores.ts";

const chain = await startTestChain();
after(() => chain.stop());
const cheap = await startProvider(chain, "Cheap", 1_000_000n);
const dear = await startProvider(chain, "Dear", 3_000_000n);
after(() => Promise.all([cheap.stop(), dear.stop()]));

describe("a run, from the search for a node to its result", () => {
  awaitAllOffers();
  let market: Market;
  let key: SpendingKey;
  let address: Address;
  let links: PeerConnections;
  beforeEach(async () => {
    ({ market, key, address, links } = await newConsumer(chain, [cheap, dear], 50));
  });
  afterEach(() => links.stop());

  const running = { phase: "running", attempt: 1, workers: ["running"] } satisfies RunStatus;
  const text = "name: train\ntemplate: batch\ncommand: echo hi\nresources: {gpu: 1, duration: 1h}\n";
  const prepare = (more = "", data = "import torch"): Promise<PreparedTask> =>
    prepareTask({
      file: parseTaskFile(text + more),
      network: chain.network,
      token: { symbol: "dUSD", decimals: 6 },
      key,
      inputs: { files: [bytesFile("train.py", stringToBytes(data))] },
    });
  const start = async (task: PreparedTask, change: Partial<Parameters<typeof startRun>[0]> = {}) => {
    const { offers } = await findOffers({ market, links, task });
    return startRun({
      market,
      links,
      key,
      store: memoryRuns(),
      task,
      offers,
      confirmProvider: async () => undefined,
      ...change,
    });
  };

  it("orders for as many workers as the provider has free, if the task takes fewer", async () => {
    cheap.room = 3;
    const run = await start(await prepare("workers: 1-8\n"));
    equal(run.spec.workers, 3);
    equal(run.order.specDigest, specDigest(run.spec));
    ok(cheap.node.parts.has(run.leases[0]?.sealedSpec ?? "0x"));
    ok(await isSameWork(run, await prepare("workers: 1-8\n")), "it is found again");
    await market.stopLeases(run.taskId);
  });

  it("orders by one transaction, saves the run before, and hands over a key that opens the spec", async () => {
    const task = await prepare();
    const store = memoryRuns();
    const steps: StartProgress[] = [];
    const sentBefore = await market.publicClient.getTransactionCount({ address });
    const run = await start(task, { store, onProgress: (step) => steps.push(step) });
    equal(await market.publicClient.getTransactionCount({ address }), sentBefore + 1);
    equal(run.leases[0]?.node, cheap.operator.address);
    deepEqual(await store.load(run.taskId), run);
    deepEqual([...new Set(steps.map(({ step }) => step))].sort(), [
      "ordered",
      "ordering",
      "preparing",
      "sending",
      "started",
    ]);
    const secrets = cheap.started.at(-1);
    ok(secrets !== undefined);
    const taskKey = new TaskKey(hexToBytes(secrets.key), secrets.salt);
    const sealed = cheap.node.parts.get(secrets.spec) ?? new Uint8Array();
    deepEqual(decodeSpec(await taskKey.open(sealed), run.order.specDigest), run.spec);
    // The machine has 100 GiB for its only GPU.
    deepEqual(run.spec.resources, { ...task.spec.resources, storageMiB: 80 * 1024 });
    equal(runName(key, (await market.run(run.taskId)).order), "train");

    // A client that was started again prepares the same work with another salt, and finds the run.
    const again = await prepare();
    equal((await findRun({ market, store, task: again }))?.taskId, run.taskId);
    equal(await findRun({ market, store, task: await prepare("", "other data") }), undefined);
    // It gives the key to a node that still waits for it.
    const { length } = cheap.started;
    for await (const event of watchRun({ market, links, key, run }))
      if (event.kind === "status" && cheap.started.length > length) break;
      else cheap.status = { ...cheap.status, attempt: cheap.status.attempt + 1 };
    // A node that is gone keeps its lease. The run is over all the same once its clock has stopped.
    await market.stopLeases(run.taskId);
    await chain.pass(60);
    equal(await findRun({ market, store, task: again }), undefined);
  });

  it("follows log and status, and fetches a result that is what node and chain say", async () => {
    const run = await start(await prepare());
    cheap.status = { ...running, startedAt: Math.floor(Date.now() / 1000) };
    cheap.node.log.bytes = stringToBytes("epoch 1\n");
    const events: RunEvent[] = [];
    for await (const event of watchRun({ market, links, key, run })) {
      events.push(event);
      if (event.kind === "log") await cheap.finish(run.taskId, { "model.bin": "weights" });
    }
    deepEqual([...new Set(events.map(({ kind }) => kind))].sort(), ["log", "over", "status"]);
    const last = events.at(-1);
    equal(last?.kind === "over" && last.words, "The command succeeded.");
    const sink = memorySink();
    const fetched = await fetchRun({ market, links, key, run, sink });
    equal(Buffer.from(sink.files.get("model.bin") ?? []).toString(), "weights");
    equal(Buffer.from(sink.logBytes()).toString(), "epoch 1\n");
    deepEqual([fetched.statement.taskId, fetched.files], [run.taskId, [{ path: "model.bin", size: 7 }]]);
  });

  it("hires the same provider again if no other has room and the task takes fewer workers", async () => {
    const store = memoryRuns();
    for (const [workers, isTaken] of [
      ["1-4", true],
      ["1", false],
    ] as const) {
      const task = await prepare(`workers: ${workers}\nrate: 2 dUSD\n`);
      const run = await start(task, { store });
      await market.stopLeases(run.taskId);
      const next = replaceRun({ market, links, key, store, run, task });
      if (isTaken) await market.stopLeases((await next).orders[1] ?? "0x");
      else await rejects(next, { code: "NO_NODE_FITS" });
    }
  });

  it("returns to the provider that failed it after a pause, three times, if no other fits", async () => {
    const store = memoryRuns();
    const task = await prepare("rate: 2 dUSD\n");
    let run = await start(task, { store });
    const replace = () => replaceRun({ market, links, key, store, run, task });
    for (const pause of [30, 60, 120]) {
      await market.stopLeases(run.orders.at(-1) ?? "0x");
      await rejects(replace(), /gets it back after a pause/);
      await chain.pass(60 + pause);
      run = await replace();
      equal(run.leases[0]?.node, run.former?.[0]?.node);
    }
    await market.stopLeases(run.orders.at(-1) ?? "0x");
    await chain.pass(600);
    await rejects(replace(), /has failed the run 4 times/);
  });

  it("refuses a result if its statement differs from the chain's, and writes nothing", async () => {
    const run = await start(await prepare());
    await cheap.finish(run.taskId, { a: "b" });
    const { result } = cheap.status;
    ok(result !== undefined);
    const statement = { ...result.statement, exitCode: 1 };
    cheap.status = { ...cheap.status, result: { ...result, statement } };
    const sink = memorySink();
    await rejects(fetchRun({ market, links, key, run, sink }), { code: "RESULT_INVALID" });
    equal(sink.files.size, 0);
  });

  it("takes the next node if one fails before the order, and asks before it pays more than was offered", async () => {
    const task = await prepare();
    const { offers } = await findOffers({ market, links, task });
    cheap.ratePerHour = 1_500_000n;
    const asked: bigint[] = [];
    const failed: string[] = [];
    const run = await start(task, {
      offers,
      confirmRate: async (_, rate) => asked.push(rate) > 1,
      onProgress: (step) => step.step === "failed" && failed.push(step.words),
    });
    deepEqual([asked, formatProviderNames(run)], [[1_500_000n, run.leases[0]?.ratePerHour], "Dear"]);
    deepEqual(failed, ["you declined its price."]);
    const accepted = await start(await prepare(), { offers, confirmRate: async () => true });
    deepEqual([formatProviderNames(accepted), accepted.leases[0]?.ratePerHour], ["Cheap", 1_500_000n]);
  });

  it("stays with the node that it hired, even if the RPC failed after sending the order", async () => {
    const task = await prepare();
    const { offers } = await findOffers({ market, links, task });
    await chain.control.setAutomine(false);
    const createTask: typeof market.createTask = async (...order) => {
      market.createTask(...order).catch(() => undefined);
      throw new DekuperError("TRANSACTION_REVERTED", "The chain refuses to order the task: already known.");
    };
    /** Mines the order only after the client has looked for it in vain. */
    const readTask: typeof market.task = async (taskId) => {
      const found = await market.task(taskId);
      await chain.control.setAutomine(true);
      await chain.control.mine({ blocks: 1 });
      return found;
    };
    const run = await start(task, { market: { ...market, createTask, task: readTask }, offers });
    equal(formatProviderNames(run), "Cheap");
    equal((await market.lease(run.taskId))?.node, cheap.operator.address);
  });

  it("skips a node that fails, whatever error it reports", async () => {
    cheap.node.answers.prepare = async () => {
      throw new DekuperError("INSUFFICIENT_FUNDS", "The consumer is poor.");
    };
    equal(formatProviderNames(await start(await prepare())), "Dear");
  });

  it("skips a node whose price is valid for years, because the order could be mined at any time", async () => {
    cheap.node.answers.quote = async ({ taskId }) => ({
      quote: await cheap.operator.quote(taskId, 1_000_000n, { expiry: 4_000_000_000 }),
    });
    equal(formatProviderNames(await start(await prepare())), "Dear");
  });

  it("orders nothing without money for the prepaid time, or without coin for a stop", async () => {
    const poor = await chain.account();
    const task = await prepare();
    const refused = start(task, { market: poor.market, key: poor.key });
    await rejects(refused, { code: "INSUFFICIENT_FUNDS" });
    const { control } = chain;
    const rich = await chain.account({ balance: 50 });
    await control.setBalance({ address: rich.address, value: 1n });
    await rejects(start(task, { market: rich.market, key: rich.key }), { code: "INSUFFICIENT_GAS" });
  });

  it("forgets a run that was saved and never ordered", async () => {
    const task = await prepare();
    const store = memoryRuns();
    const run = {
      ...aRun({ orderBefore: Number((await market.head()).timestamp) - 1 }),
      consumer: address,
      spec: task.spec,
    };
    await store.save(run);
    equal(await findRun({ market, store, task }), undefined);
  });
});
