import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { after, describe, it, type TestContext } from "node:test";
import { createMarket } from "@dekuper/client";
import { type DekuperError, taskIdOf } from "@dekuper/protocol";
import { bytesToHex, createWalletClient, custom, http, parseGwei, RpcRequestError } from "viem";
import { until } from "../../../../oracle/test/until.ts";
import { walletClientOf } from "../../src/chain/network-client.ts";
import { MINE_TIMEOUT_MS, REPLACE_AFTER_MS } from "../../src/chain/pending.ts";
import { startTestChain } from "../chain.ts";
import { registerNode } from "../operator.ts";
import { type Limits, startPublicRpc } from "../public-rpc.ts";

const DOLLAR = 1_000_000n;

const chain = await startTestChain("test/UsdcLike");
after(() => chain.stop());

/** An account whose market is behind a public RPC. `before`: RPCs that it asks first. */
async function behind(t: TestContext, limits: Limits, money = {}, before: readonly string[] = []) {
  const rpc = await startPublicRpc(t, chain.rpcUrl, limits);
  const { key, address, market: direct } = await chain.account(money);
  const network = { ...chain.network, rpcUrls: [...before, rpc.url] };
  const market = createMarket({ network, wallet: walletClientOf(network, key.account) });
  const sent = () => direct.publicClient.getTransactionCount({ address });
  return { rpc, market, address, sent, funds: () => direct.funds(address) };
}

async function anOrderOf(address: `0x${string}`) {
  const node = await registerNode(chain, chain.deployer.address);
  const random = () => bytesToHex(crypto.getRandomValues(new Uint8Array(32)));
  const order = { specDigest: random(), label: random(), duration: 7_200, prepaid: 3_600 };
  const taskId = taskIdOf(chain.network.deployment, address, order);
  return { node, order, taskId, quotes: [await node.quote(taskId, DOLLAR, { expiry: 2 ** 32 - 1 })] };
}

describe("a client behind a public RPC", () => {
  it("goes from the deposit to the withdrawal while every third call is limited and the state lags", async (t) => {
    const limits = { logBlocks: 10, lagCalls: 4, isLimited: (_: string, count: number) => count % 3 === 0 };
    const { market, address, funds } = await behind(t, limits, { wallet: 10 });
    const { node, order, taskId, quotes } = await anOrderOf(address);
    await until(async () => (await market.funds(address)).tokens > 0n);
    await market.check();
    await market.deposit(10n * DOLLAR);
    equal((await market.funds(address)).free, 10n * DOLLAR);
    await market.createTask(order, quotes);
    await market.stopLeases(taskId);
    await node.complete(taskId);
    await until(async () => (await market.lease(taskId)) === undefined);
    const [run] = await market.runs(address);
    equal(run?.state, "left");
    await market.withdraw((await market.funds(address)).free);
    equal((await funds()).tokens, 10n * DOLLAR - (run?.paid ?? 0n));
  });

  it("reads nothing more for an order that it has expected, unless its nonce is taken meanwhile", async (t) => {
    const { rpc, market, address, sent } = await behind(t, {}, { balance: 5 });
    for (const isTaken of [false, true]) {
      const { order, taskId, quotes } = await anOrderOf(address);
      const asked = rpc.asked.length;
      market.expectOrder?.(order, quotes);
      await until(() => rpc.asked.length === asked + 4);
      if (isTaken) await market.withdraw(1n);
      const [before, nonce] = [rpc.asked.length, await sent()];
      await market.createTask(order, quotes);
      equal(rpc.asked[before], "eth_sendRawTransaction");
      deepEqual([(await market.task(taskId))?.consumer, await sent()], [address, nonce + 1]);
    }
  });

  it("splits many reads into batches of 10", async (t) => {
    const { market, address } = await behind(t, {}, { balance: 1 });
    const all = await Promise.all(Array.from({ length: 11 }, () => market.funds(address)));
    deepEqual(new Set(all.map(({ free }) => free)), new Set([DOLLAR]));
  });

  it("checks the network and withdraws although the deployment's block is pruned", async (t) => {
    const prunedBelow = chain.network.deployment.deploymentBlock + 1;
    const { market, address, funds } = await behind(t, { prunedBelow }, { balance: 2 });
    await market.check();
    await market.withdraw(DOLLAR);
    equal((await funds()).tokens, DOLLAR);
    deepEqual(await market.runs(address), []);
  });

  it("falls over to the next RPC, and asks that one first from then on", async (t) => {
    const first = await startPublicRpc(t, chain.rpcUrl, { isLimited: () => true });
    const { market } = await behind(t, {}, {}, ["http://127.0.0.1:1", first.url]);
    for (let reads = 0; reads < 3; reads++) await market.head();
    equal(first.asked.length, 1);
  });

  it("blames the RPC, and not the contract, for an order that the RPC refuses", async (t) => {
    const { rpc, market, address } = await behind(t, {}, { balance: 10 });
    const { order, quotes } = await anOrderOf(address);
    rpc.limits.prunedBelow = Number.POSITIVE_INFINITY;
    await rejects(market.createTask(order, quotes), { code: "RPC_UNAVAILABLE", retryable: true });
  });

  it("does not show the key in an RPC's URL", async () => {
    const network = { ...chain.network, rpcUrls: ["http://127.0.0.1:1/v2/secret"] };
    await rejects(createMarket({ network }).head(), (error: DekuperError) => {
      match(error.message, /^No answer from http:\/\/127\.0\.0\.1:1: /);
      return !error.message.includes("secret");
    });
  });

  it("sends a transaction once if the answer to it is lost", async (t) => {
    let sends = 0;
    const losesAnswer = (method: string) => method === "eth_sendRawTransaction" && sends++ === 0;
    const { market, funds } = await behind(t, { losesAnswer }, { balance: 5 });
    await market.withdraw(DOLLAR);
    deepEqual([sends, (await funds()).tokens], [2, DOLLAR]);
  });
});

describe("a payment whose outcome is unknown", () => {
  /** Cuts the RPC from the first broadcast on, for as long as `isOver` says, given the number of requests that were cut. */
  function cutFrom(
    moment: "before" | "after",
    isOver: (cuts: number) => boolean,
  ): NonNullable<Limits["cuts"]> {
    let cuts = 0;
    return (calls, at) =>
      cuts > 0
        ? !isOver(cuts++)
        : at === moment && calls.some(({ method }) => method === "eth_sendRawTransaction") && ++cuts > 0;
  }

  for (const moment of ["before", "after"] as const) {
    it(`succeeds by itself if the RPC is away for a while ${moment} the broadcast`, async (t) => {
      const cuts = cutFrom(moment, (count) => count > 5);
      const { market, sent, funds } = await behind(t, { cuts }, { balance: 5 });
      await market.withdraw(DOLLAR);
      deepEqual([await sent(), (await funds()).tokens], [1, DOLLAR]);
    });

    it(`is made once if it is repeated after a long outage ${moment} the broadcast`, async (t) => {
      const { now } = Date;
      let skew = 0;
      const clock = t.mock.method(Date, "now", () => now() + skew * MINE_TIMEOUT_MS);
      const cuts = cutFrom(moment, () => skew++ < 0);
      const { rpc, market, funds } = await behind(t, { cuts }, { balance: 5 });
      await rejects(market.withdraw(DOLLAR), { code: "TRANSACTION_STUCK", hint: /may have gone through/ });
      clock.mock.restore();
      rpc.limits.cuts = undefined;
      // Too many blocks to search for the transaction's nonce.
      await market.withdraw(2n * DOLLAR);
      await chain.control.mine({ blocks: 70 });
      const { wasAlreadyPaid = false } = await market.withdraw(DOLLAR);
      deepEqual([wasAlreadyPaid, (await funds()).tokens], [moment === "after", 3n * DOLLAR]);
      await market.withdraw(DOLLAR);
      equal((await funds()).tokens, 4n * DOLLAR, "once its result is known, it is a new payment");
    });
  }

  it("is found on the chain if an external wallet reports an error after sending it", async () => {
    const rpc = http(chain.rpcUrl)({});
    const request = async ({ method, params }: { method: string; params?: unknown }) => {
      const answer = await rpc.request({ method, params });
      if (method !== "eth_sendTransaction") return answer;
      throw new RpcRequestError({
        body: { method },
        error: { code: -32_603, message: "Failed to fetch" },
        url: "",
      });
    };
    const { deployer, network } = chain;
    const wallet = createWalletClient({
      account: deployer.address,
      transport: custom({ request }, { retryCount: 0 }),
    });
    const { address, market } = await chain.account();
    await createMarket({ network, wallet }).deposit(5n * DOLLAR, { to: address, mints: true });
    equal((await market.funds(address)).free, 5n * DOLLAR);
  });
});

describe("a stuck transaction", () => {
  /** Raises the base fee above what was sent, and lets the client's time pass quickly until `work` ends. */
  async function whileFeesRise(t: TestContext, work: Promise<unknown>, isSent: () => boolean): Promise<void> {
    let isDone = false;
    const done = work.finally(() => {
      isDone = true;
    });
    done.catch(() => undefined);
    await until(isSent);
    const mine = async () => {
      await chain.control.setNextBlockBaseFeePerGas({ baseFeePerGas: parseGwei("50") });
      await chain.control.mine({ blocks: 1 });
    };
    await mine();
    const { now } = Date;
    t.mock.method(Date, "now", () => now() + 2 * REPLACE_AFTER_MS);
    await until(() => mine().then(() => isDone), "it is mined", 50);
    await done;
  }

  async function withoutMining(t: TestContext) {
    const account = await behind(t, {}, { balance: 5 });
    await chain.control.setAutomine(false);
    t.after(async () => {
      await chain.control.setNextBlockBaseFeePerGas({ baseFeePerGas: 1n });
      await chain.control.mine({ blocks: 1 });
      await chain.control.setAutomine(true);
    });
    return { ...account, isSent: () => account.rpc.count("eth_getTransactionReceipt") > 0 };
  }

  it("is replaced at the current fee, and has its effect once", async (t) => {
    const { market, isSent, sent, funds } = await withoutMining(t);
    await whileFeesRise(t, market.withdraw(DOLLAR), isSent);
    deepEqual([await sent(), (await funds()).tokens], [1, DOLLAR]);
  });

  it("is signed again if another one of the key takes its nonce", async (t) => {
    const { market, address, isSent, sent, funds } = await withoutMining(t);
    const withdrawn = market.withdraw(DOLLAR);
    await until(isSent);
    const fees = { maxFeePerGas: parseGwei("200"), maxPriorityFeePerGas: parseGwei("100") };
    await market.wallet?.sendTransaction({ to: address, nonce: 0, chain: market.wallet.chain, ...fees });
    await until(
      () => chain.control.mine({ blocks: 1 }).then(async () => (await sent()) === 2),
      "both are mined",
      100,
    );
    await withdrawn;
    equal((await funds()).tokens, DOLLAR);
  });

  it("that an earlier command has left is cancelled, so that it holds up no other", async (t) => {
    const { market: proxied, isSent, sent, funds } = await withoutMining(t);
    const { network } = chain;
    // The proxy does not count waiting transactions, as the chain's own RPC does.
    const wallet = walletClientOf(network, proxied.wallet?.account as never);
    await wallet.sendTransaction({ to: chain.deployer.address, value: 10n ** 17n, chain: wallet.chain });
    const market = createMarket({ network, wallet, publicClient: proxied.publicClient });
    await whileFeesRise(t, market.withdraw(DOLLAR), isSent);
    const { tokens, coin } = await funds();
    deepEqual([await sent(), tokens], [2, DOLLAR]);
    ok(coin > 9n * 10n ** 17n, "the earlier one has moved nothing");
  });
});

describe("a deposit of USDC", () => {
  it("is one transaction, with a permit", async (t) => {
    const { market, sent, funds } = await behind(t, {}, { wallet: 10 });
    await market.deposit(4n * DOLLAR);
    deepEqual([await sent(), (await funds()).free], [1, 4n * DOLLAR]);
  });

  it("is approved first if the account has code, and survives state that lags behind the approval", async (t) => {
    const { rpc, market, address, sent } = await behind(t, {}, { wallet: 10 });
    await chain.control.setCode({ address, bytecode: `0xef0100${"11".repeat(20)}` });
    rpc.limits.lagCalls = 8;
    await market.deposit(4n * DOLLAR);
    deepEqual([await sent(), (await market.funds(address)).free], [2, 4n * DOLLAR]);
  });

  it("goes on without a batch if the wallet's owner declines the upgrade that it needs", async () => {
    const rpc = http(chain.rpcUrl)({});
    const request = async ({ method, params }: { method: string; params?: unknown }) => {
      if (method === "wallet_getCapabilities") return { "0x7a69": { atomic: { status: "ready" } } };
      if (method !== "wallet_sendCalls") return rpc.request({ method, params });
      const error = { code: 5750, message: "The user rejected the upgrade." };
      throw new RpcRequestError({ body: { method }, error, url: "" });
    };
    // Anvil signs for the deployer, as a browser's wallet does for a person.
    const wallet = createWalletClient({ account: chain.deployer.address, transport: custom({ request }) });
    const { address, market } = await chain.account();
    await createMarket({ network: chain.network, wallet }).deposit(5n * DOLLAR, { to: address, mints: true });
    equal((await market.funds(address)).free, 5n * DOLLAR);
  });
});
