import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { after, describe, it } from "node:test";
import { createMarket } from "@dekuper/client";
import { taskIdOf, worth } from "@dekuper/protocol";
import { type Address, bytesToHex, createWalletClient, custom, type Hex, http, zeroAddress } from "viem";
import { publicClientOf } from "../../src/chain/network-client.ts";
import { startTestChain } from "../chain.ts";
import { anOffer, registerNode } from "../operator.ts";

const DOLLAR = 1_000_000n;

const chain = await startTestChain();
after(() => chain.stop());

/** A consumer with money, another account's node, and an order that is not sent yet. */
async function aDeal(balance = 10) {
  const { market, address } = await chain.account({ balance });
  const owner = await chain.account();
  const node = await registerNode(chain, owner.address);
  const random = () => bytesToHex(crypto.getRandomValues(new Uint8Array(32)));
  const order = { specDigest: random(), label: random(), duration: 7_200, prepaid: 3_600 };
  return { market, address, owner, node, order, taskId: taskIdOf(chain.network.deployment, address, order) };
}

describe("the market of a deployment", () => {
  it("deposits with a permit in one transaction, also for another account and with coin for its gas", async () => {
    const { market, address } = await chain.account({ wallet: 100 });
    const other = await chain.account();
    const before = await market.publicClient.getTransactionCount({ address });
    const { coin } = await market.funds(other.address);
    await market.deposit(40n * DOLLAR, { to: other.address, coin: 5n });
    equal(await market.publicClient.getTransactionCount({ address }), before + 1);
    const credited = await market.account(other.address);
    deepEqual([credited.free, credited.prepaid, credited.coin - coin], [40n * DOLLAR, 0n, 5n]);
  });

  it("approves and deposits if the token has no permits, and refuses more than the wallet holds", async () => {
    const { network } = chain;
    const { market: own, address } = await chain.account({ wallet: 10 });
    const client = publicClientOf(network);
    const readContract = async (call: Parameters<typeof client.readContract>[0]) => {
      if (call.functionName === "DOMAIN_SEPARATOR") throw new Error("There is no such function.");
      return client.readContract(call);
    };
    const publicClient = { ...client, readContract } as typeof client;
    const market = createMarket({ network, wallet: own.wallet, publicClient });
    await market.deposit(3n * DOLLAR);
    equal((await market.funds(address)).free, 3n * DOLLAR);
    equal(await client.getTransactionCount({ address }), 2);
    await rejects(market.deposit(8n * DOLLAR), { code: "INSUFFICIENT_FUNDS" });
    await market.deposit(8n * DOLLAR, { mints: true });
    equal((await market.funds(address)).free, 11n * DOLLAR);
  });

  it("asks a wallet once if that sends several calls together", async () => {
    const { network, deployer, rpcUrl } = chain;
    const sent: { hash: Hex; from: Address }[] = [];
    const rpc = http(rpcUrl)({});
    const request = async ({ method, params }: { method: string; params?: unknown }) => {
      if (method === "wallet_getCapabilities") return { "0x7a69": { atomic: { status: "supported" } } };
      if (method === "wallet_getCallsStatus") {
        const receipts = await Promise.all(
          sent.map(({ hash }) => rpc.request({ method: "eth_getTransactionReceipt", params: [hash] })),
        );
        return { version: "2.0.0", id: "0x1", chainId: "0x7a69", status: 200, atomic: true, receipts };
      }
      if (method !== "wallet_sendCalls") return rpc.request({ method, params });
      const [{ from, calls }] = params as [{ from: Address; calls: object[] }];
      for (const call of calls) {
        const hash = await rpc.request({ method: "eth_sendTransaction", params: [{ from, ...call }] });
        sent.push({ hash: hash as Hex, from });
      }
      return { id: "0x1" };
    };
    // Anvil signs for the deployer, as a browser's wallet does for a person.
    const wallet = createWalletClient({ account: deployer.address, transport: custom({ request }) });
    const { address } = await chain.account();
    await createMarket({ network, wallet }).deposit(5n * DOLLAR, { to: address, mints: true });
    equal(sent.length, 3);
    equal((await deployer.market.funds(address)).free, 5n * DOLLAR);
  });

  it("sends several transactions of one account at the same time, as two commands with the same key do", async () => {
    const { market, address } = await chain.account({ balance: 12 });
    await Promise.all([1n, 2n, 3n, 4n].map((dollars) => market.withdraw(dollars * DOLLAR)));
    equal((await market.funds(address)).tokens, 10n * DOLLAR);
  });

  it("withdraws free money, and says how much there is if that is not enough", async () => {
    const { market, address } = await chain.account({ balance: 5 });
    await market.withdraw(4n * DOLLAR);
    equal((await market.funds(address)).tokens, 4n * DOLLAR);
    await rejects(market.withdraw(2n * DOLLAR), /has a free balance of 1, 2 are needed/);
  });

  it("sends no money to the market's own contracts, or to the zero address", async () => {
    const { market, address } = await chain.account({ balance: 5, wallet: 5 });
    const { token, paymentEscrow, taskRegistry, nodeRegistry } = chain.network.deployment;
    const refusal = { code: "USAGE", message: /Money that is sent there is lost/ };
    for (const to of [
      token,
      paymentEscrow,
      taskRegistry,
      nodeRegistry.toLowerCase() as Address,
      zeroAddress,
    ]) {
      await rejects(market.withdraw(DOLLAR, to), refusal);
      await rejects(market.deposit(DOLLAR, { to }), refusal);
      await rejects(market.issue(DOLLAR, to), refusal);
    }
    equal(await market.publicClient.getTransactionCount({ address }), 0);
  });

  it("needs a wallet only for transactions", async () => {
    const market = createMarket({ network: chain.network });
    await market.check();
    equal((await market.token()).symbol, "dUSD");
    await rejects(market.withdraw(1n), { code: "NOT_ALLOWED" });
  });

  it("shows a run from the order to its result, with what was paid", async () => {
    const { market, address, node, order, taskId } = await aDeal();
    const sent = await market.createTask(order, [await node.quote(taskId, 2n * DOLLAR)]);
    equal(sent.taskId, taskId);
    const lease = await market.lease(taskId);
    equal(lease?.node, node.address);
    const account = await market.account(address);
    deepEqual([account.free, account.prepaid], [8n * DOLLAR, 2n * DOLLAR]);
    const [running] = await market.runs(address);
    deepEqual([running?.state, running?.paid, running?.order], ["running", 0n, order]);

    await chain.pass(1_800);
    const checkpoint: Hex = `0x${"cd".repeat(32)}`;
    await node.claim(taskId, checkpoint);
    const claimed = await market.run(taskId);
    ok(claimed.paid >= DOLLAR);
    equal(claimed.leases[0]?.checkpoint, checkpoint);

    const result: Hex = `0x${"ab".repeat(32)}`;
    await node.complete(taskId, result);
    const over = await market.run(taskId);
    const [{ result: stored, node: paid } = {}] = over.leases;
    deepEqual([over.state, stored, paid], ["completed", result, node.address]);
    equal(over.paid, worth(2n * DOLLAR, over.orderedAt, over.endedAt ?? 0));
    equal(await market.lease(taskId), undefined);
    deepEqual(await market.runs(address), [over]);
    equal((await market.account(address)).free, 10n * DOLLAR - over.paid);
  });

  it("stops a run, and tells a node that left from one that has not answered yet", async () => {
    const { market, node, order, taskId } = await aDeal();
    await market.createTask(order, [await node.quote(taskId, DOLLAR)]);
    await chain.pass(120);
    await market.stopLeases(taskId);
    const stopped = await market.run(taskId);
    equal(stopped.state, "stopped");
    ok((stopped.endedAt ?? 0) >= stopped.orderedAt + 120);
    await node.complete(taskId);
    equal((await market.run(taskId)).state, "left");
    await rejects((await chain.account()).market.stopLeases(taskId), { code: "NOT_ALLOWED" });
  });

  it("explains what the contract refuses: a quote that has expired, an order that was sent before", async () => {
    const { market, node, order, taskId } = await aDeal();
    const late = await node.quote(taskId, DOLLAR, { expiry: 1_000 });
    await rejects(market.createTask(order, [late]), /the node's quote was good until 1970-01-01T00:16:40Z/);
    await market.createTask(order, [await node.quote(taskId, DOLLAR)]);
    await rejects(market.createTask(order, [await node.quote(taskId, DOLLAR)]), /was ordered before/);
  });

  it("lists nodes that are alive, and lets an owner retire his own", async () => {
    const owner = await chain.account();
    const node = await registerNode(chain, owner.address, anOffer({ name: "Old" }));
    await node.announce(anOffer({ name: "New" }));
    const { market } = owner;
    const find = async () => (await market.nodes()).find(({ address }) => address === node.address);
    equal((await find())?.offer?.name, "New");
    equal((await market.directory.lookUp(node.address))?.multiaddrs[0], "/ip4/127.0.0.1/tcp/0");
    await rejects(node.market.retire(node.address), { code: "NOT_ALLOWED" });
    await market.retire(node.address);
    equal(await find(), undefined);
    equal((await market.node(node.address)).isRetired, true);
    equal(await market.directory.lookUp(node.address), undefined);
    await rejects(market.node(`0x${"11".repeat(20)}`), { code: "NOT_FOUND" });
  });

  it("writes statements whose balance is free and prepaid money, for consumer, owner and fee recipient", async () => {
    const { market, address, owner, node, order, taskId } = await aDeal(20);
    await market.createTask(order, [await node.quote(taskId, 1_234_567n)]);
    for (const seconds of [700, 1_900, 5]) {
      await chain.pass(seconds);
      await node.claim(taskId);
      await market.withdraw(DOLLAR);
      for (const account of [address, owner.address, chain.deployer.address]) {
        const { free, prepaid } = await market.account(account);
        equal((await market.statement(account)).closing, free + prepaid);
      }
    }
    const { lines, totals } = await market.statement(owner.address);
    equal(lines.length, 3);
    equal(totals.earned, (await market.funds(owner.address)).free);
    const [line] = lines;
    ok(line !== undefined && "taskId" in line);
    deepEqual([line.consumer, line.node, line.ratePerHour], [address, node.address, 1_234_567n]);
    equal(line.amount, worth(line.ratePerHour, line.from, line.until));
    equal(line.fee, line.amount / 100n);
  });

  it("refuses an RPC of another chain or history", async () => {
    const { network } = chain;
    const publicClient = publicClientOf(network);
    const checkOf = (change: object) =>
      createMarket({
        network: { ...network, deployment: { ...network.deployment, ...change } },
        publicClient,
      }).check();
    await rejects(checkOf({ chainId: 1 }), { code: "NETWORK_MISMATCH" });
    await rejects(checkOf({ deploymentBlockHash: `0x${"ab".repeat(32)}` }), { code: "CHAIN_CHANGED" });
    await rejects(checkOf({ token: `0x${"11".repeat(20)}` }), { code: "CONTRACT_MISSING" });
  });

  it("keeps no constants of a chain that has failed the check", async () => {
    const real = publicClientOf(chain.network);
    const other = { getChainId: async () => 1, readContract: async () => "1" };
    const publicClient = { ...real, ...other } as object as typeof real;
    const market = createMarket({ network: chain.network, publicClient });
    await rejects(market.check(), { code: "NETWORK_MISMATCH" });
    Object.assign(publicClient, real);
    await market.check();
    deepEqual([(await market.token()).symbol, await market.revision()], ["dUSD", 2]);
  });
});

it("a simulated node sends several calls at once, as it does when two of its runs end together", async () => {
  const node = await registerNode(chain, chain.deployer.address);
  await Promise.all(["a", "b", "c"].map((name) => node.announce(anOffer({ name }))));
  equal((await node.market.node(node.address)).offer?.name, "c");
});
