/** Runs whose workers are at several providers. */
import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { after, afterEach, beforeEach, describe, it } from "node:test";
import { fetchRun, findOffers, memorySink, replaceRun, startRun, stopRun, watchRun } from "@dekuper/client";
import { DekuperError, type LeaseRef, parseTaskFile, type RunStatus } from "@dekuper/protocol";
import { type Hex, stringToBytes } from "viem";
import type { Market } from "../../src/chain/market.ts";
import { bytesFile } from "../../src/data/sources.ts";
import type { FoundOffers } from "../../src/lease/order/find.ts";
import type { StartOptions } from "../../src/lease/order/start-options.ts";
import type { RunEvent } from "../../src/lease/watch/watch-options.ts";
import type { SpendingKey } from "../../src/model/keys.ts";
import { formatProviderNames, type Run } from "../../src/model/run.ts";
import { runInputsOf } from "../../src/task/sources/run-inputs.ts";
import { prepareTask } from "../../src/task/task.ts";
import type { PeerConnections } from "../../src/transport/connections.ts";
import { awaitAllOffers } from "../all-offers.ts";
import { startTestChain } from "../chain.ts";
import { newConsumer, startProvider } from "../fake-provider.ts";
import { memoryCheckpoints, memoryRuns } from "../memory-stores.ts";

const running: RunStatus = { phase: "running", attempt: 1, workers: ["running", "running"] };

const chain = await startTestChain();
after(() => chain.stop());
/** The cheapest first. */
const providers = [
  await startProvider(chain, "Ada", 1_000_000n),
  await startProvider(chain, "Bea", 2_000_000n),
  await startProvider(chain, "Cleo", 3_000_000n),
] as const;
const [ada, bea, cleo] = providers;
after(() => Promise.all(providers.map((provider) => provider.stop())));

describe("a run at several providers", () => {
  awaitAllOffers();
  let market: Market;
  let key: SpendingKey;
  let links: PeerConnections;
  beforeEach(async () => {
    ({ market, key, links } = await newConsumer(chain, providers, 500));
  });
  afterEach(() => links.stop());

  const prepare = (more: string, salt?: Hex) =>
    prepareTask({
      file: parseTaskFile(
        `name: train\ntemplate: batch\ncommand: echo hi\nresources: {gpu: 1, duration: 1h}\n${more}`,
      ),
      network: chain.network,
      token: { symbol: "dUSD", decimals: 6 },
      key,
      salt,
      inputs: { files: [bytesFile("train.py", stringToBytes("import torch"))] },
    });
  const find = async (more: string): Promise<FoundOffers> =>
    findOffers({ market, links, task: await prepare(more) });
  const hired = ({ offers, hires }: FoundOffers) => offers.slice(0, hires).map(({ provider }) => provider);
  const start = async (
    more: string,
    store = memoryRuns(),
    confirmRate?: StartOptions["confirmRate"],
  ): Promise<Run> => {
    const task = await prepare(more);
    const { offers } = await findOffers({ market, links, task });
    return startRun({
      market,
      links,
      key,
      store,
      task,
      offers,
      confirmRate,
      confirmProvider: async () => undefined,
    });
  };
  const stop = (run: Run) => stopRun({ market, links, run, now: true });

  it("takes as many providers as the task names, as are free, or as have room for all workers", async () => {
    const two = await find("workers: 4\nproviders: 2\n");
    deepEqual(hired(two), ["Ada", "Bea"]);
    deepEqual([two.offers[0]?.workers, two.ways[0]?.roundTripMs], [2, 50]);
    deepEqual(hired(await find("workers: 8\nproviders: 2-8\n")), ["Ada", "Bea", "Cleo"]);
    deepEqual(hired(await find("workers: 2\nproviders: any\n")), ["Ada"]);
    deepEqual(hired(await find("workers: 4\nproviders: any\n")), ["Ada", "Bea"]);
    const few = await find("workers: 4\nproviders: 4\n");
    deepEqual(few.offers, []);
    deepEqual(few.declined[0], {
      node: ada.operator.address,
      provider: "Ada",
      words: "is free, but the task needs 4 providers",
      isForNow: false,
    });
    const dear = await find("workers: 4\nproviders: 2\nrate: 4 dUSD\n");
    match(dear.declined[0]?.words ?? "", /together with others, costs 6 dUSD an hour/);
  });

  it("passes over a provider that the others do not reach", async () => {
    for (const { node } of providers)
      node.answers.measure = async (request) =>
        request.node === bea.operator.address || node === bea.node
          ? { refused: { reason: "no-direct-way", needs: "Bea", has: "no answer" } }
          : { bytesPerSecond: 1, roundTripMs: 1 };
    const found = await find("workers: 4\nproviders: 2\n");
    deepEqual(hired(found), ["Ada", "Cleo"]);
    deepEqual(
      found.declined.map(({ words }) => words),
      ["the node cannot connect to Bea: no answer"],
    );
    deepEqual(hired(await find("workers: 2\nproviders: 2\nrate: 3.5\n")), [], "Ada and Cleo cost 4");
  });

  it("tells each node who the others are", async () => {
    const run = await start("workers: 4\nproviders: 2\n");
    equal(formatProviderNames(run), "Ada and Bea");
    deepEqual([run.spec.workers, run.spec.providers], [4, 2]);
    const { taskId } = run;
    const [first, second] = providers.map(({ operator }) => operator.address);
    deepEqual(ada.started.at(-1)?.members, [{ site: 1, node: second, taskId, index: 1 }]);
    deepEqual(bea.started.at(-1)?.members, [{ site: 0, node: first, taskId, index: 0 }]);
    const { leases, ratePerHour } = await market.run(taskId);
    deepEqual([leases.map(({ node }) => node), ratePerHour], [[first, second], 3_000_000n]);
    await stop(run);
    await chain.pass(60);
    equal((await market.run(taskId)).state, "stopped");
  });

  it("hires the next best provider if one fails before the order", async () => {
    ada.node.answers.quote = async () => ({ refused: { reason: "busy" } });
    const run = await start("workers: 4\nproviders: 2\n");
    // The others keep their places.
    equal(formatProviderNames(run), "Cleo and Bea");
    await stop(run);
    const none = start("workers: 6\nproviders: 3\n");
    await rejects(none, { code: "NO_NODE_FITS" });
    const fewer = await start("workers: 6\nproviders: 2-3\n");
    deepEqual([formatProviderNames(fewer), fewer.spec.workers], ["Cleo and Bea", 4]);
    await stop(fewer);
    await rejects(start("providers: 2\nrate: 4\n"), /cost more than the task allows/);
    const asked: string[] = [];
    await stop(await start("providers: 2\n", undefined, async ({ provider }) => asked.push(provider) > 0));
    deepEqual(asked, ["Cleo"], "it is dearer than Ada");
  });

  it("hires only as many providers as the limits pay for, also if one raises its price", async (t) => {
    for (const limit of ["rate: 4", "budget: 4"]) {
      const run = await start(`providers: 2-3\n${limit}\n`);
      equal(formatProviderNames(run), "Ada and Bea");
      await stop(run);
    }
    const { node, operator } = bea;
    t.mock.method(
      node.answers as Required<typeof node.answers>,
      "quote",
      async ({ taskId, index }: LeaseRef) => ({
        quote: await operator.quote(taskId, 3_500_000n, { index }),
      }),
    );
    const run = await start("providers: 2\nrate: 4\n", undefined, async () => true);
    equal(formatProviderNames(run), "Ada and Cleo");
    await stop(run);
  });

  // Ada may cost 1.17, Bea has earned 1 and not claimed it, and Cleo may cost 3.5.
  for (const [limit, fits] of [
    ["# the default budget", true],
    ["budget: 5.5", false],
    ["budget: 6", true],
    ["rate: 3.5", false],
    ["rate: 4", true],
  ] as const)
    it(`hires ${fits ? "a" : "no"} replacement with what the others leave of ${limit}`, async () => {
      const run = await start(`providers: 2\n${limit}\n`);
      await chain.pass(1_800);
      await market.stopLeases(run.taskId, [1]);
      const task = await prepare(`providers: 2\n${limit}\n`, run.spec.salt);
      const replaced = replaceRun({ market, links, key, store: memoryRuns(), run, site: 1, task });
      if (!fits) await rejects(replaced, /Cleo: (may cost 3.5|costs 3 )/);
      await stop(fits ? await replaced : run);
    });

  it("orders a replacement again, with all its time, if its first order was saved and never mined", async () => {
    const store = memoryRuns();
    // The default budget has room for Bea only if Ada has not earned a second.
    const more = "budget: 100 dUSD\n";
    const run = await start(more, store);
    const options = { market, links, key, store, run, task: await prepare(more, run.spec.salt) };
    await chain.pass(2);
    await ada.operator.complete(run.taskId);
    const createTask = () => Promise.reject(new DekuperError("INSUFFICIENT_GAS", "No coin."));
    await rejects(replaceRun({ ...options, market: { ...market, createTask } }), /No coin/);
    const next = await replaceRun({ ...options, run: (await store.load(run.taskId)) as Run });
    deepEqual([next.orders.length, next.leases[0]?.duration], [3, 3_600]);
    await stop(next);
  });

  it("goes on with another provider for a lost one, and has one log, one result and one bill", async () => {
    const [store, stores] = [memoryRuns(), [memoryCheckpoints(), memoryCheckpoints()]];
    const checkpoints = (site: number) => stores[site] ?? memoryCheckpoints();
    const more = "workers: 4\nproviders: 2\nbudget: 100 dUSD\n";
    const run = await start(more, store);
    const task = await prepare(more, run.spec.salt);
    for (const [provider, text] of [
      [ada, "a"],
      [bea, "b"],
      [cleo, "c"],
    ] as const) {
      provider.status = running;
      provider.node.log.bytes = stringToBytes(`${text}\n`);
      provider.node.answers.kept = async () => ({});
    }
    const checkpoint = await bea.bundle([{ files: { "step-10": "weights" } }]);
    bea.status = { ...running, checkpoint };
    const events: RunEvent[] = [];
    let last = run;
    const replace = (run: Run, site: number) =>
      replaceRun({ market, links, key, store, run, site, task, checkpoints });
    for await (const event of watchRun({ market, links, key, run, checkpoints, replace })) {
      events.push(event);
      if (event.kind === "checkpoint") {
        bea.status = { ...running, phase: "over", left: { reason: "pod-lost" } };
        bea.node.log.isEnded = true;
        await bea.operator.complete(run.taskId, undefined, 1);
      }
      if (event.kind !== "replaced") continue;
      last = event.run;
      await cleo.finish(last.leases[1]?.taskId ?? "0x", { answer: "2" });
      await ada.finish(run.taskId, { answer: "1" });
    }
    equal(formatProviderNames(last), "Ada and Cleo");
    deepEqual([cleo.started[0]?.checkpoint, cleo.started[0]?.key], [checkpoint.digest, ada.started[0]?.key]);
    for (const { name } of (await stores[1]?.newest())?.parts ?? []) ok(cleo.node.parts.has(name));
    const [{ node, taskId }] = [last.leases[1] ?? { node: "0x", taskId: "0x" }];
    const members = [{ site: 1, node, taskId, index: 0 }];
    ok(ada.started.some((started) => JSON.stringify(started.members) === JSON.stringify(members)));
    const over = events.at(-1);
    equal(over?.kind === "over" && over.words, "The command succeeded.");
    const logged = events.flatMap((event) =>
      event.kind === "log" ? `${event.rank} ${Buffer.from(event.bytes)}` : [],
    );
    deepEqual(new Set(logged), new Set(["0 a\n", "2 b\n", "2 c\n"]));

    const sink = memorySink();
    const { results } = await fetchRun({ market, links, key, run: last, sink });
    equal(results.length, 2);
    deepEqual(
      [...sink.files].map(([path, bytes]) => [path, `${Buffer.from(bytes)}`]),
      [
        ["answer", "1"],
        ["worker-2/answer", "2"],
      ],
    );
    const inputs = [{ from: "run://train" }];
    const { size } = await runInputsOf({ inputs }, { market, links, key, runs: store });
    equal(size, 2, "another run gets the files of both");
    const changed = { ...task, inputs: undefined };
    const refused = replaceRun({ market, links, key, store, run, task: changed });
    await rejects(refused, { code: "INPUT_CHANGED" });
  });

  it("ends the workers everywhere if the command fails at one provider", async () => {
    const run = await start("workers: 4\nproviders: 2\n");
    for (const { node } of providers) node.log.isEnded = true;
    ada.status = { ...running, phase: "over", left: { reason: "data-unusable" } };
    bea.status = running;
    await ada.operator.complete(run.taskId, undefined, 0);
    bea.node.answers.stop = async () => {
      bea.status = { ...running, phase: "over", left: { reason: "stopped" } };
      await bea.operator.complete(run.taskId, undefined, 1);
      return bea.status;
    };
    let over: RunEvent | undefined;
    for await (const event of watchRun({ market, links, key, run })) over = event;
    match((over?.kind === "over" && over.words) || "", /the task's data cannot be used/);
  });

  it("fetches what the others have delivered once a silent provider is stopped", async () => {
    const run = await start("workers: 4\nproviders: 2\n");
    await ada.finish(run.taskId, { answer: "1" });
    bea.node.answers.status = () => Promise.reject(new Error("away"));
    await rejects(fetchRun({ market, links, key, run, sink: memorySink() }));
    await market.stopLeases(run.taskId, [1]);
    await chain.pass(60);
    const sink = memorySink();
    const { missing } = await fetchRun({ market, links, key, run, sink });
    deepEqual([[...sink.files.keys()], missing], [["answer"], [bea.operator.address]]);
  });

  it("hires no replacement that costs more than the margin of a run without a budget", async () => {
    const run = await start("prepaid: 2h\n");
    await chain.pass(run.order.duration);
    await ada.operator.complete(run.taskId);
    const task = await prepare("prepaid: 2h\n", run.spec.salt);
    await rejects(
      replaceRun({ market, links, key, store: memoryRuns(), run, task }),
      // The contract rounds what the first lease has cost up or down, depending on the second at which it began.
      /Bea: may cost 2\.333334 dUSD in total, the budget has 1\.16666[78] dUSD left/,
    );
  });
});
