import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { after, describe, it, type TestContext } from "node:test";
import { createMarket } from "@dekuper/client";
import { CLAIM_SECONDS, taskIdOf } from "@dekuper/protocol";
import { bytesToHex, concat, type Hex, size, toHex } from "viem";
import { scratchFolder, writeFiles } from "../../../protocol/test/scratch.ts";
import { inspectMarket } from "../../src/chain/inspect.ts";
import type { MarketOptions } from "../../src/chain/market.ts";
import { walletClientOf } from "../../src/chain/network-client.ts";
import { logFolder } from "../../src/node/log-folder.ts";
import { deployMarket, startTestChain, type TestAccount, type TestChain, testChainAt } from "../chain.ts";
import { type Operator, registerNode } from "../operator.ts";
import { type Limits, startPublicRpc } from "../public-rpc.ts";

const DOLLAR = 1_000_000n;
const random = () => bytesToHex(crypto.getRandomValues(new Uint8Array(32)));

const current = await startTestChain();
const deployReleased = async () =>
  testChainAt(await deployMarket(current.rpcUrl, "test/DemoDollar", { isReleased: true }));
const released = await deployReleased();
after(() => current.stop());

/** Hires a node for 3.60 an hour, with one hour prepaid. */
async function hire({ network }: TestChain, { market, address }: TestAccount, node: Operator): Promise<Hex> {
  const order = { specDigest: random(), label: random(), duration: 30 * 86_400, prepaid: 3_600 };
  const taskId = taskIdOf(network.deployment, address, order);
  await market.createTask(order, [await node.quote(taskId, 3_600_000n)]);
  return taskId;
}

async function aDeal(chain: TestChain) {
  const [consumer, owner] = [await chain.account({ balance: 100 }), await chain.account()];
  const node = await registerNode(chain, owner.address);
  return { ...consumer, owner, node, hire: () => hire(chain, consumer, node) };
}

async function behind(
  t: TestContext,
  chain: TestChain,
  limits: Limits,
  options: Partial<MarketOptions> = {},
) {
  const rpc = await startPublicRpc(t, chain.rpcUrl, limits);
  const open = () => createMarket({ network: { ...chain.network, rpcUrls: [rpc.url] }, ...options });
  return { rpc, open };
}

const now = async () => Number((await current.deployer.market.head()).timestamp);
const head = async () => Number((await current.deployer.market.head()).number);

for (const [revision, chain] of [
  [1, released],
  [2, current],
] as const)
  describe(`the history of contracts of revision ${revision}`, () => {
    it("has runs in every state, with their pay and their locked money", async () => {
      const { market, address, node, hire } = await aDeal(chain);
      equal(await market.revision(), revision);
      const [completed, left, stopped, running] = [await hire(), await hire(), await hire(), await hire()];
      const [checkpoint, result] = [random(), random()];
      await chain.pass(100);
      await node.claim(completed, checkpoint);
      await node.complete(completed, result);
      await node.complete(left);
      await market.stopLeases(stopped);
      const runs = await market.runs(address);
      deepEqual(
        runs.map(({ taskId, state, leases: [lease] }) => [taskId, state, lease?.result, lease?.checkpoint]),
        [
          [running, "running", undefined, undefined],
          [stopped, "stopped", undefined, undefined],
          [left, "left", undefined, undefined],
          [completed, "completed", result, checkpoint],
        ],
      );
      for (const run of runs.slice(2)) equal(run.paid, 1_000n * BigInt((run.endedAt ?? 0) - run.orderedAt));
      deepEqual(await market.run(completed), runs[3]);
      const { free, prepaid } = await market.account(address);
      equal(free + prepaid + runs.reduce((sum, { paid }) => sum + paid, 0n), 100n * DOLLAR);
      await rejects(market.run(random()), { code: "NOT_FOUND" });
    });

    it("gives back what vanished providers never claimed, once, and not before their day is over", async () => {
      const { market, address, hire } = await aDeal(chain);
      const [stopped] = [await hire(), await hire()];
      await market.stopLeases(stopped);
      await chain.pass(CLAIM_SECONDS - 600);
      equal(await market.reclaim(), undefined);
      await chain.pass(7_200);
      const { prepaid } = await market.account(address);
      const reclaimed = await market.reclaim();
      deepEqual([reclaimed?.amount, reclaimed?.leases.length], [prepaid, 2]);
      equal((await market.funds(address)).free, 100n * DOLLAR);
      equal(await market.reclaim(), undefined);
      const states = (await market.runs(address)).map(({ state }) => state);
      deepEqual(states, revision === 1 ? ["stopped", "stopped"] : ["left", "left"]);
    });

    it("has statements of periods that add up to the whole, for consumer, owner and the fee's recipient", async (t) => {
      const { market, address, owner, node, hire } = await aDeal(chain);
      const taskId = await hire();
      const times: number[] = [];
      for (let claims = 0; claims < 3; claims++) {
        await chain.pass(600);
        times.push(await now());
        await node.claim(taskId);
        await market.withdraw(DOLLAR);
      }
      const [, from, until] = times;
      const pruning = (await behind(t, chain, { stateBlocks: 1 })).open();
      for (const account of [address, owner.address, chain.deployer.address]) {
        const whole = await market.statement(account);
        const { free, prepaid } = await market.account(account);
        deepEqual([whole.opening, whole.closing], [0n, free + prepaid]);
        deepEqual(await market.recentStatement(account), whole);
        const expected = whole.lines.filter(({ time }) => time >= (from ?? 0) && time < (until ?? 0));
        ok(expected.length > 0);
        for (const reader of [market, pruning])
          deepEqual((await reader.statement(account, { from, until })).lines, expected);
      }
    });
  });

describe("contracts that keep their runs", () => {
  it("cost a year-old market no log and no old block", async (t) => {
    const { address, hire } = await aDeal(current);
    const taskId = await hire();
    const age = { after: await head(), blocks: 150_000_000 };
    const { rpc, open } = await behind(t, current, {
      logBlocks: 10,
      age,
      prunedBelow: age.after + age.blocks,
    });
    const market = open();
    equal((await market.runs(address)).length, 1);
    equal((await market.run(taskId)).state, "running");
    equal((await market.account(address)).prepaid, 3_600_000n);
    equal(rpc.count("eth_getLogs"), 0);
    equal(await market.recentStatement(address), undefined);
  });

  it("read only the logs of a statement's period, with progress, and each of them once", async (t) => {
    const { market, address } = await aDeal(current);
    await current.control.mine({ blocks: 300, interval: 1 });
    const from = (await now()) + 1;
    await current.pass(5);
    await market.withdraw(DOLLAR);
    await current.control.mine({ blocks: 30, interval: 1 });
    const until = await now();
    await current.control.mine({ blocks: 300, interval: 1 });
    const { rpc, open } = await behind(
      t,
      current,
      { logBlocks: 10 },
      { logStore: logFolder(scratchFolder()) },
    );
    const progress: [number, number][] = [];
    const first = await open().statement(
      address,
      { from, until },
      { onProgress: (...both) => progress.push(both) },
    );
    deepEqual([first.opening, first.closing], [100n * DOLLAR, 99n * DOLLAR]);
    // The key has withdrawn to itself, so a second scan looks for an account that got the tokens.
    deepEqual([progress.length, progress.at(-1)], [2 * 4, [32, 32]]);
    const asked = rpc.count("eth_getLogs");
    deepEqual(await open().statement(address, { from, until }), first);
    equal(rpc.count("eth_getLogs"), asked);
  });

  it("refuse a statement whose first blocks are pruned, and give a later one", async (t) => {
    const { market, address } = await aDeal(current);
    await current.pass(10);
    await current.pass(10);
    const [prunedBelow, from] = [await head(), (await now()) + 1];
    await current.pass(10);
    await market.withdraw(DOLLAR);
    const pruned = (await behind(t, current, { prunedBelow })).open();
    await rejects(pruned.statement(address), { code: "RPC_UNAVAILABLE", message: /pruned history/ });
    const { opening, lines } = await pruned.statement(address, { from });
    deepEqual([opening, lines.length], [100n * DOLLAR, 1]);
  });

  it("credit each fee to the recipient of its time", async () => {
    const chain = testChainAt(await deployMarket(current.rpcUrl, "test/DemoDollar"));
    const { node, hire } = await aDeal(chain);
    const [taskId, heir] = [await hire(), await chain.account()];
    await chain.pass(100);
    await node.claim(taskId);
    await chain.deployer.market.nameSuccessor("fee", heir.address);
    await heir.market.takeOver("fee");
    await chain.pass(300);
    await node.complete(taskId);
    for (const { market, address } of [chain.deployer, heir]) {
      const { opening, lines, totals } = await market.statement(address);
      deepEqual([opening, lines.length, totals.fee], [0n, 1, (await market.funds(address)).free]);
    }
  });
});

describe("contracts of release 0.1.0", () => {
  it("have their logs read once, go on after an interruption, and then do with an RPC that has pruned them", async (t) => {
    const aged = await deployReleased();
    await aged.control.mine({ blocks: 700 });
    const { address, hire } = await aDeal(aged);
    const taskId = await hire();
    await aged.control.mine({ blocks: 100 });
    const logStore = logFolder(scratchFolder());
    const interrupt = new AbortController();
    const scan = { signal: interrupt.signal, onProgress: (done: number) => done > 200 && interrupt.abort() };
    const cut = await behind(t, aged, { logBlocks: 100 }, { logStore, scan });
    await rejects(cut.open().runs(address), { name: "AbortError" });
    const { deploymentBlock } = aged.network.deployment;
    const { rpc, open } = await behind(t, aged, { prunedBelow: deploymentBlock + 300 }, { logStore });
    const runs = await open().runs(address);
    deepEqual(
      runs.map((run) => run.taskId),
      [taskId],
    );
    rpc.limits.prunedBelow = (await head()) - 64;
    deepEqual(await open().runs(address), runs);
    equal(rpc.count("eth_getLogs"), 2);
  });

  it("read the logs again if their file is damaged", async () => {
    const { address, hire } = await aDeal(released);
    await hire();
    const folder = scratchFolder();
    writeFiles(folder, { [`${address.toLowerCase()}-all.json`]: '{"version":1,"read":[[0,' });
    equal(
      (await createMarket({ network: released.network, logStore: logFolder(folder) }).runs(address)).length,
      1,
    );
  });

  it("have no successors, and say so", async () => {
    await rejects(released.deployer.market.takeOver("fee"), {
      code: "VERSION_UNSUPPORTED",
      message: /too old/,
    });
  });
});

describe("a network file", () => {
  const inspect = (change: object) =>
    createMarket({
      network: { ...current.network, deployment: { ...current.network.deployment, ...change } },
    }).inspect();

  it("is accepted with the contracts of this and of the last release", async () => {
    for (const [revision, { deployer }] of [
      [1, released],
      [2, current],
    ] as const) {
      const { token, ...facts } = await deployer.market.inspect();
      deepEqual(facts, {
        revision,
        issuer: undefined,
        feeBps: 100,
        feeRecipient: deployer.address,
        isCreationChecked: true,
      });
    }
  });

  it("is refused with another market's escrow, another token, or code that is not Dekuper's", async () => {
    const other = (await deployMarket(current.rpcUrl, "test/DemoDollar")).deployment;
    await rejects(inspect({ paymentEscrow: other.paymentEscrow }), /its taskRegistry has the paymentEscrow/);
    await rejects(inspect({ token: other.token }), /its paymentEscrow has the token/);
    await rejects(inspect({ nodeRegistry: other.token }), /is no nodeRegistry that this release knows/);
    const { deploymentBlock, deploymentBlockHash } = other;
    await rejects(inspect({ deploymentBlock, deploymentBlockHash }), /own code did not create its contracts/);
  });

  it("is refused if another constructor has preset the storage of its allowance registry", async () => {
    const {
      key,
      market: { publicClient },
    } = await current.account();
    const code =
      (await publicClient.getCode({ address: current.network.deployment.allowanceRegistry ?? "0x" })) ?? "0x";
    // SSTORE(0, 1), and then return the genuine code, which follows these 14 bytes.
    const data = concat(["0x60015f5561", toHex(size(code), { size: 2 }), "0x80600e5f395ff3", code]);
    const hash = await walletClientOf(current.network, key.account).sendTransaction({ chain: null, data });
    const { contractAddress, blockNumber } = await publicClient.waitForTransactionReceipt({ hash });
    for (const allowanceRegistryBlock of [Number(blockNumber), 1, undefined])
      await rejects(
        inspect({ allowanceRegistry: contractAddress, allowanceRegistryBlock }),
        /own code did not create its allowance registry/,
      );
  });

  it("is accepted without the registry's block, and says so if the RPC cannot show that creation", async () => {
    const { deployment } = await deployMarket(current.rpcUrl, "test/DemoDollar");
    await current.control.mine({ blocks: 5 });
    const older = { ...deployment, allowanceRegistryBlock: undefined };
    equal((await inspect(older)).isRegistryUnchecked, undefined);
    const network = { ...current.network, deployment: older };
    const archive = current.deployer.market.publicClient;
    const getCode: typeof archive.getCode = (query) =>
      query.blockNumber === undefined
        ? archive.getCode(query)
        : Promise.reject(new Error("missing trie node"));
    equal((await inspectMarket({ network, client: { ...archive, getCode } })).isRegistryUnchecked, true);
  });

  it("is refused if a contract names one escrow and pays into another", async () => {
    const network = await deployMarket(current.rpcUrl, "test/DemoDollar");
    const { taskRegistry: address, paymentEscrow } = network.deployment;
    const market = createMarket({ network });
    const code = (await market.publicClient.getCode({ address })) ?? "0x";
    const at = code.lastIndexOf(paymentEscrow.slice(2).toLowerCase());
    await current.control.setCode({
      address,
      bytecode: `${code.slice(0, at)}${"11".repeat(20)}${code.slice(at + 40)}` as Hex,
    });
    await rejects(market.inspect(), { code: "NETWORK_MISMATCH", message: /is no taskRegistry/ });
  });
});
