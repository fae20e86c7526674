import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { moveBalance } from "@dekuper/client";
import {
  CLAIM_SECONDS,
  demoDollarAbi,
  isOpenAllowance,
  MAX_ALLOWANCE_DEPTH,
  type Network,
  voucherOf,
} from "@dekuper/protocol";
import { type Address, parseEther } from "viem";
import { activeOrdersOf } from "../../src/account/allowance.ts";
import { deriveRootSecret } from "../../src/account/allowance-keys.ts";
import { registeredKeyOf, registryOf } from "../../src/account/allowance-registry.ts";
import { closedAllowanceError, returnAllowance } from "../../src/account/allowance-return.ts";
import type { LogStore } from "../../src/chain/log-cache.ts";
import { newSpendingKey, type SpendingKey } from "../../src/model/keys.ts";
import type { Signer } from "../../src/transport/signer.ts";
import {
  DOLLAR,
  type Machine,
  openAllowances,
  prepareOrder,
  withoutRegistry,
  word,
} from "../allowance-fixture.ts";
import { deployMarket, startTestChain, testChainAt } from "../chain.ts";
import { anOffer, type Operator, registerNode } from "../operator.ts";
import { startPublicRpc } from "../public-rpc.ts";

describe("allowances on a chain", () => {
  let chain: Awaited<ReturnType<typeof startTestChain>>;
  let node: Operator;
  let released: Network;
  before(async () => {
    chain = await startTestChain("test/UsdcLike");
    released = withoutRegistry(chain.network);
    node = await registerNode(chain, chain.deployer.address, anOffer({ readsAllowances: true }));
  });
  after(() => chain.stop());

  const open = (keys: readonly SpendingKey[], machine: Partial<Machine> = {}) =>
    openAllowances(keys, { network: chain.network, ...machine });
  const holderOf = (key: SpendingKey): Signer => open([key]).holder(key);
  const fundsOf = (address: Address) => chain.deployer.market.funds(address);
  const orderOf = (key: SpendingKey, ratePerHour: bigint) => prepareOrder(node, key, ratePerHour);

  it("moves money and coin to a key that a new machine finds with its name, and adds to it", async () => {
    const parent = await chain.account({ balance: 100, wallet: 500 });
    const ci = await open([parent.key]).give("ci", 20n * DOLLAR);
    await open([parent.key]).give("a-name.of_exactly-32-characters0", DOLLAR);
    await open([parent.key]).give("ci", 5n * DOLLAR);
    assert.partialDeepStrictEqual(await open([parent.key]).list(), [
      { name: "ci", address: ci.address, left: 25n * DOLLAR, spent: 0n, isClosed: false },
      { name: "a-name.of_exactly-32-characters0", left: DOLLAR },
    ]);
    assert.partialDeepStrictEqual(await fundsOf(parent.address), {
      free: 74n * DOLLAR,
      tokens: 500n * DOLLAR,
    });
    assert.ok((await fundsOf(ci.address)).coin >= (await parent.market.coinFor(10)));
    assert.deepEqual(await open([ci.key]).list(), [], "a holder finds no other allowance");
  });

  it("sends nothing for a wrong name, or if money or coin lacks", async () => {
    const parent = await chain.account({ balance: 1 });
    const allowances = open([parent.key], { diesAfter: 0 });
    for (const name of ["", "CI", "a/b", "-x", "=1+1", "x".repeat(33)])
      await assert.rejects(allowances.give(name, DOLLAR), { code: "USAGE" });
    await assert.rejects(allowances.give("ci", 2n * DOLLAR), { code: "INSUFFICIENT_FUNDS" });
    await assert.rejects(allowances.close("ci"), { code: "NOT_FOUND" });
    await chain.control.setBalance({ address: parent.address, value: 1_000n });
    await assert.rejects(allowances.give("ci", DOLLAR), { code: "INSUFFICIENT_GAS" });
  });

  it("lets ten parallel orders, and all their claims, take no more than it has", async () => {
    const parent = await chain.account({ balance: 100 });
    const { key, address } = await open([parent.key]).give("agent", 7n * DOLLAR);
    const orders = [];
    for (let count = 0; count < 10; count++) orders.push(await orderOf(key, 2n * DOLLAR));
    const sent = await Promise.allSettled(orders.map((order) => order()));
    const hired = sent.flatMap((one) => (one.status === "fulfilled" ? one.value.taskId : []));
    assert.equal(hired.length, 3);
    for (let hour = 0; hour < 3; hour++) {
      await chain.pass(3_000);
      for (const taskId of hired) await node.claim(taskId);
    }
    const [{ spent = 0n, left = 0n } = {}] = await open([parent.key]).list();
    assert.ok(spent > 6_990_000n);
    assert.equal(spent + left, 7n * DOLLAR);
    assert.equal((await fundsOf(address)).free, left);
    assert.equal((await fundsOf(parent.address)).free, 93n * DOLLAR);
  });

  it("loses nothing and pays nothing twice, after whichever transaction `give` dies", async () => {
    for (let diesAfter = 0; ; diesAfter++) {
      const parent = await chain.account({ balance: 10 });
      const first = await open([parent.key], { diesAfter })
        .give("ci", 4n * DOLLAR)
        .catch(({ message }: Error) => assert.match(message, /killed/));
      await open([parent.key]).give("ci", 4n * DOLLAR, { isTotal: true });
      const [only, ...others] = await open([parent.key]).list();
      assert.deepEqual([only?.left, others], [4n * DOLLAR, []]);
      assert.partialDeepStrictEqual(await fundsOf(parent.address), { free: 6n * DOLLAR, tokens: 0n });
      const { publicClient, network } = parent.market;
      assert.ok(
        await isOpenAllowance(publicClient, network.deployment, only?.address ?? "0x", [parent.address]),
      );
      if (first !== undefined) return assert.equal(diesAfter, 3);
    }
  });

  it("stops its runs and takes all back, after whichever transaction `close` dies", async () => {
    for (let diesAfter = 0; ; diesAfter++) {
      const parent = await chain.account({ balance: 10 });
      const { key, address } = await open([parent.key]).give("ci", 8n * DOLLAR);
      const { taskId } = await (await orderOf(key, 2n * DOLLAR))();
      await chain.control.setBalance({ address, value: 0n }); // its holder has used up the coin
      await chain.pass(600);
      const first = await open([parent.key], { diesAfter })
        .close("ci", { now: true })
        .catch(({ message }: Error) => assert.match(message, /killed/));
      await open([parent.key]).close("ci", { now: true });
      assert.equal((await parent.market.run(taskId)).state, "stopped");
      await node.complete(taskId);
      const { paid } = await parent.market.run(taskId);
      assert.equal((await fundsOf(parent.address)).free, 10n * DOLLAR - paid);
      assert.partialDeepStrictEqual(await open([parent.key]).list(), [
        { isSettled: true, left: 0n, spent: paid },
      ]);
      assert.ok((await fundsOf(address)).coin < (await parent.market.coinFor(1)) / 4n);
      if (first !== undefined) return assert.ok(first.stopped === 1 && diesAfter >= 5);
    }
  });

  it("stops more runs at once than one key can send transactions for", async () => {
    const parent = await chain.account({ balance: 20 });
    const { key, address } = await open([parent.key]).give("agent", 20n * DOLLAR);
    for (let count = 0; count < 12; count++) await (await orderOf(key, DOLLAR))();
    await chain.pass(120);
    assert.equal((await open([parent.key]).close("agent", { now: true })).stopped, 12);
    assert.ok((await parent.market.runs(address)).every(({ state }) => state === "stopped"));
  });

  it("reaches the allowances that its holder has given, as for a managed run", async () => {
    const parent = await chain.account({ balance: 10 });
    const ci = await open([parent.key]).give("ci", 8n * DOLLAR);
    const managed = await open([ci.key]).give("managed.0123abcd", 5n * DOLLAR);
    const { taskId } = await (await orderOf(managed.key, DOLLAR))();
    await chain.pass(600);
    const [listed = assert.fail(), ...others] = await open([parent.key]).list();
    assert.deepEqual(
      [listed.left + listed.spent, activeOrdersOf(listed).running, others],
      [8n * DOLLAR, 1, []],
    );
    assert.equal(await closedAllowanceError(holderOf(ci.key)), undefined);
    assert.equal((await open([parent.key]).close("ci", { now: true })).stopped, 1);
    await node.complete(taskId);
    assert.equal((await open([parent.key]).close("ci")).locked, 0n);
    const { paid } = await parent.market.run(taskId);
    assert.equal((await fundsOf(parent.address)).free, 10n * DOLLAR - paid);
    const cached = open([parent.key]);
    for (const allowances of [open([ci.key]), cached, cached])
      assert.partialDeepStrictEqual(await allowances.list(), [{ isSettled: true, spent: paid }]);
    assert.equal((await closedAllowanceError(holderOf(ci.key)))?.code, "NOT_ALLOWED");
  });

  it("fetches later what a vanished provider never claimed", async () => {
    const parent = await chain.account({ balance: 10 });
    const allowances = open([parent.key]);
    const { key, address } = await allowances.give("ci", 8n * DOLLAR);
    await (await orderOf(key, 2n * DOLLAR))();
    await chain.pass(1_800);
    const { locked } = await allowances.close("ci", { now: true });
    assert.ok(locked >= DOLLAR);
    await allowances.give("ci", DOLLAR);
    await chain.pass(CLAIM_SECONDS + 60);
    assert.partialDeepStrictEqual(await allowances.close(address), { amount: locked, locked: 0n });
    assert.equal((await fundsOf(parent.address)).free, 9n * DOLLAR);
    assert.partialDeepStrictEqual(await allowances.list(), [{ isSettled: true }, { isClosed: false }]);
  });

  it("never refills a closed key, lets it give nothing, and gives the name a new one", async () => {
    const parent = await chain.account({ balance: 10 });
    const leaked = await open([parent.key]).give("ci", 3n * DOLLAR);
    await open([parent.key]).close("ci");
    await chain.control.setBalance({ address: leaked.address, value: parseEther("1") });
    await assert.rejects(open([leaked.key]).give("more", 0n), /an allowance that has been closed/);
    const next = await open([parent.key]).give("ci", 2n * DOLLAR);
    assert.notEqual(next.address, leaked.address);
    assert.deepEqual([(await fundsOf(leaked.address)).free, next.left], [0n, 2n * DOLLAR]);
  });

  it("lets its holder close it, and return money and coin", async () => {
    const parent = await chain.account({ balance: 10 });
    const { key, address } = await open([parent.key]).give("controller", 8n * DOLLAR);
    const { taskId } = await (await orderOf(key, DOLLAR))();
    await node.complete(taskId, word());
    const [before, { coin }] = await Promise.all([fundsOf(parent.address), fundsOf(address)]);
    const moved = await returnAllowance(holderOf(key), parent.address);
    const { paid } = await parent.market.run(taskId);
    assert.partialDeepStrictEqual(await fundsOf(parent.address), {
      free: 10n * DOLLAR - paid,
      coin: before.coin + moved.coin,
    });
    assert.ok(moved.coin > (coin * 9n) / 10n);
    assert.partialDeepStrictEqual(await open([parent.key]).list(), [{ isClosed: true, isSettled: true }]);
  });

  it("gives each name one key of its own when several machines give at once", async () => {
    const parent = await chain.account({ balance: 10 });
    const names = ["ada", "bo", "ada", "cy"];
    const given = await Promise.all(names.map((name) => open([parent.key]).give(name, 0n)));
    assert.deepEqual(
      given.map(({ name }) => name),
      names,
    );
    assert.equal(new Set(given.map(({ address }) => address)).size, 3);
    assert.equal((await open([parent.key]).list()).length, 3);
  });

  it("are found and closed by the newest key alone after two rotations, and get no more money", async () => {
    const first = await chain.account({ balance: 10 });
    const [second, third] = [newSpendingKey(), newSpendingKey()];
    const ci = await open([first.key]).give("ci", 3n * DOLLAR);
    await open([first.key], { network: released }).give("old", 0n);
    await moveBalance(first.market, second.account.address);
    await chain.control.setBalance({ address: first.address, value: 0n }); // a thief has taken the rest
    await open([first.key]).handOver(second);
    await open([second]).give("ada", 2n * DOLLAR);
    await open([second]).handOver(third);
    await moveBalance(holderOf(second).market, third.account.address);
    await open([third, second], { diesAfter: 0 }).handOver(third);

    const allowances = open([third]);
    assert.partialDeepStrictEqual(await allowances.list(), [
      { name: "old", isOfFormerKey: true },
      { name: "ci", address: ci.address, isOfFormerKey: true },
      { name: "ada", isOfFormerKey: true },
    ]);
    await assert.rejects(allowances.give("ci", DOLLAR), { code: "NOT_ALLOWED" });
    assert.equal((await allowances.close("ci")).amount, 3n * DOLLAR);
    const next = await allowances.give("ci", DOLLAR);
    assert.ok(next.address !== ci.address && !next.isOfFormerKey);
    assert.equal((await open([first.key]).list()).length, 2, "an old key finds no later allowance");
    assert.equal((await fundsOf(third.account.address)).free, 7n * DOLLAR);
  });

  it("are admitted through their ancestors only, and only while all between are open", async () => {
    const [parent, stranger] = [await chain.account({ balance: 5 }), await chain.account({ balance: 5 })];
    const isAdmitted = (account: Address) =>
      isOpenAllowance(parent.market.publicClient, chain.network.deployment, account, [
        node.address,
        parent.address,
      ]);
    const child = await open([parent.key]).give("ada", 2n * DOLLAR);
    const grandchild = await open([child.key]).give("friend", DOLLAR);
    const strange = await open([stranger.key]).give("ada", DOLLAR);
    await parent.market.withdraw(DOLLAR);
    await parent.market.deposit(DOLLAR, { to: stranger.address });
    const accounts = [child, grandchild, strange, stranger].map(({ address }) => address);
    assert.deepEqual(await Promise.all(accounts.map(isAdmitted)), [true, true, false, false]);
    let deepest = grandchild;
    for (let depth = 3; depth <= MAX_ALLOWANCE_DEPTH + 1; depth++) {
      await chain.control.setBalance({ address: deepest.address, value: parseEther("1") });
      deepest = await open([deepest.key]).give("deeper", 0n);
      assert.equal(await isAdmitted(deepest.address), depth <= MAX_ALLOWANCE_DEPTH);
    }
    await returnAllowance(holderOf(child.key), parent.address);
    assert.deepEqual(await Promise.all(accounts.map(isAdmitted)), [false, false, false, false]);
  });

  it("stay listed, funded and admitted after their market gets the registry", async () => {
    const { key, address, market } = await chain.account({ balance: 5 });
    const old = await open([key], { network: released }).give("ada", DOLLAR);
    await open([key]).give("ben", DOLLAR);
    await open([key]).give("ada", DOLLAR);
    const nested = await open([old.key]).give("ci", DOLLAR);
    assert.partialDeepStrictEqual(await open([key]).list(), [
      { address: old.address, left: 2n * DOLLAR },
      { name: "ben" },
    ]);
    for (const one of [old, nested])
      assert.ok(await isOpenAllowance(market.publicClient, chain.network.deployment, one.address, [address]));
  });

  it("get no voucher, even if a provider does not read the registry", async (t) => {
    const { key, address, market } = await chain.account();
    const voucher = async () => {
      const given = await open([key]).give("ci", 0n);
      const token = { address: released.deployment.token, abi: demoDollarAbi };
      const args = [address, voucherOf(released.deployment, given.address)] as const;
      return [
        await market.publicClient.readContract({ ...token, functionName: "allowance", args }),
        await isOpenAllowance(market.publicClient, released.deployment, given.address, [address]),
      ];
    };
    await node.announce(anOffer());
    t.after(() => node.announce(anOffer({ readsAllowances: true })));
    assert.deepEqual(await voucher(), [0n, false]);
  });

  it("never give two names one key, even if the chain drops a block", async () => {
    const { key } = await chain.account();
    const id = await chain.control.snapshot();
    const lost = await open([key]).give("ada", 0n);
    await chain.control.revert({ id });
    assert.notEqual((await open([key]).give("ben", 0n)).address, lost.address);
  });

  it("skip an entry whose key the parent cannot derive", async () => {
    const { key, address, market } = await chain.account();
    await registryOf(market)?.add({ parent: { address, root: new Uint8Array(32) }, position: 0 }, "foreign");
    await open([key]).give("ci", 0n);
    assert.deepEqual(
      (await open([key]).list()).map(({ name }) => name),
      ["ci"],
    );
  });

  it("get exactly the gas that the caller names, once", async () => {
    const { key } = await chain.account();
    const give = (coin: string) => open([key]).give("ci", 0n, { coin: parseEther(coin) });
    await assert.rejects(give("1"), { code: "INSUFFICIENT_GAS" });
    await give("0.7");
    assert.equal((await fundsOf((await give("0.7")).address)).coin, parseEther("0.7"));
  });

  it("cost a few requests for a hundred closed ones, none once they are known, and are read again after a reorg", async (t) => {
    const parent = await chain.account({ balance: 5 });
    const root = deriveRootSecret(parent.key, chain.network.deployment);
    const registry = registryOf(parent.market) ?? assert.fail();
    const count = 110;
    const slots = Array.from({ length: count }, (_, position) => ({
      parent: { root, address: parent.address },
      position,
    }));
    for (const slot of slots) await registry.add(slot, `run-${slot.position}`);
    const snapshot = await chain.control.snapshot();
    for (const slot of slots) await registry.close(registeredKeyOf(slot, `run-${slot.position}`));
    const rpc = await startPublicRpc(t, chain.rpcUrl, { logBlocks: 0, stateBlocks: 4 });
    const texts = new Map<string, string>();
    const store: LogStore = {
      load: async (name) => texts.get(name),
      save: async (name, text) => void texts.set(name, text),
    };
    const listed = async () => {
      rpc.asked.length = 0;
      const found = await open([parent.key], {
        network: { ...chain.network, rpcUrls: [rpc.url] },
        store,
      }).list();
      return found.map(({ name, address, isClosed }) => ({ name, address, isClosed }));
    };
    const found = await listed();
    assert.equal(found.filter(({ name, isClosed }, at) => name === `run-${at}` && isClosed).length, count);
    assert.ok(rpc.asked.length <= 19, rpc.asked.join());
    assert.deepEqual(await listed(), found);
    assert.equal(rpc.asked.length, 5);
    for (const name of texts.keys()) texts.set(name, '{"version":1,"block":{"number":"0x1"},"at":{"0":3}}');
    assert.deepEqual(await listed(), found, "a damaged file is left aside");
    await chain.control.revert({ id: snapshot });
    await chain.control.mine({ blocks: count + 1 });
    assert.equal((await listed()).filter(({ isClosed }) => !isClosed).length, count);
  });

  it("are refused with the cause where the contracts are those of 0.1.0, or there are neither permits nor a registry", async () => {
    for (const [token, isReleased, message] of [
      ["test/DemoDollar", true, /too old to have allowances/],
      ["test/hostile/FreezingToken", false, /no permits/],
    ] as const) {
      const whole = await deployMarket(chain.rpcUrl, token, { isReleased });
      const network = withoutRegistry(whole);
      const { key } = testChainAt(network).deployer;
      assert.deepEqual(await open([key], { network }).list(), []);
      await assert.rejects(open([key], { network }).give("ci", 0n), { code: "VERSION_UNSUPPORTED", message });
      if (isReleased) continue;
      const allowances = open([key], { network: whole });
      for (const name of ["ada", "ben"]) await allowances.give(name, 0n);
      await allowances.close("ada");
      assert.partialDeepStrictEqual(await allowances.list(), [{ isClosed: true }, { isClosed: false }]);
    }
  });
});
