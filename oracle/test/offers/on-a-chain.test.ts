import assert from "node:assert/strict";
import { after, beforeEach, describe, it } from "node:test";
import { inspect } from "node:util";
import {
  type Envelope,
  type LeaseRef,
  leaseSeconds,
  nodeRegistryAbi,
  type Order,
  type Quote,
  taskIdOf,
} from "@dekuper/protocol";
import { parseEther } from "viem";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { sendAs, type TestAccount } from "../../../packages/client/test/chain.ts";
import { systemClock } from "../../src/base/clock.ts";
import { ChainReader } from "../../src/chain/reader.ts";
import type { LeaseObservation } from "../../src/cluster/driver.ts";
import { Accounts, createAccessPolicy } from "../../src/offers/accounts.ts";
import { Capacity } from "../../src/offers/capacity.ts";
import { ImageChecker } from "../../src/offers/images.ts";
import { NodeAnnouncer } from "../../src/offers/presence.ts";
import { QuoteService } from "../../src/offers/quote-service.ts";
import { QuoteNonceAllocator } from "../../src/offers/slots.ts";
import { WaitingPods } from "../../src/offers/waiting-pods.ts";
import { NodeDirectory } from "../../src/peers/directory.ts";
import { uploadPinOf } from "../../src/storage/chunks/pins.ts";
import { LeaseJournal } from "../../src/storage/journal/leases.ts";
import { chain } from "../life/chain.ts";
import { MemoryCluster } from "../life/memory-cluster.ts";
import { aPart } from "../peers/network.ts";
import { openDatabase } from "../storage/journal/crash.ts";
import { aStore } from "../stores.ts";
import { aGroup, tiny } from "../task-spec.ts";

const account = privateKeyToAccount(generatePrivateKey());
const signal = new AbortController().signal;
const silent = () => undefined;
const log = { debug: silent, info: silent, warn: silent, error: silent };

const journal = new LeaseJournal(openDatabase({ after }).db, new Uint8Array(32), Date.now);
const { deployment, images } = chain.network;
const reader = new ChainReader({ rpcUrls: [chain.rpcUrl], clock: systemClock });
await chain.deployer.market.deposit(0n, { to: account.address, coin: parseEther("1") });
await reader.look();
const blobs = await aStore({ after });
const allocator = {
  refusalOf: async () => undefined,
  spareStorageOf: async () => undefined,
  grant: () => assert.fail("nothing is uploaded"),
};
/** Stands for a consumer's upload. */
const give = (lease: LeaseRef) =>
  blobs.put(uploadPinOf(journal.find(lease) ?? assert.fail()), aPart("spec").name, Buffer.from("spec"));
const base = { allocator, deployment, account, reader, journal, clock: systemClock, log, signal };

/** A node with one machine of 8 vCPUs that asks one token an hour for each. */
function aNode() {
  const cluster = new MemoryCluster(Object.values(images));
  const state: { seen: readonly LeaseObservation[] | undefined } = { seen: [] };
  const shared = { ...base, driver: cluster, seen: () => state.seen };
  const capacity = new Capacity(shared);
  const waiting = new WaitingPods({
    ...shared,
    blobs,
    downloads: { of: () => assert.fail("nothing is downloaded"), placed: () => [], tidy: () => undefined },
    freeCapacity: () => capacity.read(signal),
    now: () => reader.now(),
  });
  const accounts = new Accounts(reader, deployment, { now: () => performance.now() * 1_000 }); // no cache
  const refusals: string[] = [];
  const relay = { isRunning: false };
  const service = new QuoteService({
    ...base,
    gas: { refusalOf: () => undefined },
    accounts,
    capacity,
    images: new ImageChecker({
      ...shared,
      settings: { isLocalNetwork: true, imageHosts: [], maxImageBytes: 0 },
    }),
    slots: new QuoteNonceAllocator({ reader, deployment, node: account.address, journal }),
    pods: waiting,
    hosts: { unreachable: async () => [] },
    volumes: { offerFor: () => ({}), hasRoom: () => true },
    settings: () => ({ rates: { gpuHour: 0n, vCpuHour: 1_000_000n }, maxInputBytes: 1_000, network: ["*"] }),
    links: () => (relay.isRunning ? { door: [] } : undefined),
    problem: () => undefined,
    onRefusal: (reason) => refusals.push(reason),
  });
  const look = async () => {
    await waiting.settled();
    state.seen = await cluster.observe();
    await waiting.look(signal);
    await waiting.settled();
    state.seen = await cluster.observe();
  };
  return { desk: service, cluster, waiting, accounts, capacity, state, refusals, relay, look };
}

function envelopeOf(vCpus: number, change: Partial<Envelope> = {}): Envelope {
  const [image = ""] = Object.values(chain.network.images);
  return {
    ...{ image, resources: tiny(0, vCpus), workers: 1, duration: 3_600, inputBytes: 0, outputBytes: 1 },
    ...change,
  };
}

let orders = 0;
function anOrder(envelope: Envelope, change: Partial<Order> = {}): Order {
  const specDigest = `0x${(++orders).toString(16).padStart(64, "0")}` as const;
  const label = `0x${"00".repeat(32)}` as const;
  return { specDigest, label, duration: leaseSeconds(envelope), prepaid: 3_600, ...change };
}

const callerOf = ({ address }: TestAccount) => ({ consumer: address, signal });

const keepPresent = async (change: { owner?: `0x${string}`; vCpuHour?: bigint } = {}) => {
  const sent: string[] = [];
  const { owner = chain.deployer.address, vCpuHour = 1_000_000n } = change;
  const presence = new NodeAnnouncer({
    ...base,
    queue: {
      submit: async ({ name, args }) => {
        sent.push(name);
        const call = { address: deployment.nodeRegistry, abi: nodeRegistryAbi };
        await sendAs(chain.network, account, { ...call, functionName: name, args });
        return { hash: "0x", block: 0 };
      },
    },
    peer: { multiaddrs: ["/ip4/127.0.0.1/tcp/1/p2p/x"], publishHeartbeat: async () => undefined },
    capacity: aNode().capacity,
    health: () => "healthy",
    settings: () => ({
      owner,
      provider: "Test",
      rates: { gpuHour: 0n, vCpuHour },
      announce: [],
      isLocalNetwork: true,
      network: ["*"],
    }),
    links: () => undefined,
    instanceId: "ab".repeat(16),
    maySign: () => true,
  });
  await presence.start(signal);
  return sent;
};

const firstSent = await keepPresent();

describe("a node's presence on chain", () => {
  it("begins with its registration, and is renewed when the offer changes", async () => {
    assert.deepEqual(firstSent, ["register"]);
    assert.deepEqual(await keepPresent(), []);
    assert.deepEqual(await keepPresent({ vCpuHour: 2_000_000n }), ["announce"]);
    await chain.pass(21 * 3_600);
    await reader.look();
    assert.deepEqual(await keepPresent({ vCpuHour: 2_000_000n }), ["announce"]);
  });

  it("is refused if the configured owner has never owned it", async () => {
    await assert.rejects(keepPresent({ owner: account.address }), {
      code: "CONFIG_INVALID",
      message: /owner/,
    });
  });

  it("puts it into the directory of the others", async () => {
    const directory = new NodeDirectory(base);
    await directory.look();
    assert.deepEqual(directory.find(account.address)?.multiaddrs, ["/ip4/127.0.0.1/tcp/1"]);
  });
});

describe("an order that comes", () => {
  let node: ReturnType<typeof aNode>;
  let alice: TestAccount;
  let bob: TestAccount;
  beforeEach(async () => {
    for (const lease of journal.live()) journal.forget(lease);
    node = aNode();
    [alice, bob] = [await chain.account({ balance: 100 }), await chain.account({ balance: 100 })];
    await reader.look();
  });

  const leaseOf = ({ address }: TestAccount, order: Order) => ({
    taskId: taskIdOf(deployment, address, order),
    index: 0,
  });
  const prepare = async (who: TestAccount, envelope: Envelope, order = anOrder(envelope)) => {
    const ask = () => node.desk.prepare({ order, index: 0, envelope }, callerOf(who));
    const first = await ask();
    if (journal.find(leaseOf(who, order))) await give(leaseOf(who, order));
    await node.look();
    return { order, first, answer: "refused" in first ? first : await ask() };
  };
  const quote = async (who: TestAccount, order: Order): Promise<Quote> => {
    const answer = await node.desk.quote(leaseOf(who, order), callerOf(who));
    assert.ok("quote" in answer, inspect(answer));
    return answer.quote;
  };

  it("is made ready before money, then quoted, and the chain takes the quote", async () => {
    const envelope = envelopeOf(8);
    const offer = { ratePerHour: 8_000_000n, hasImage: true, workers: 1 };
    assert.deepEqual(await node.desk.offer({ envelope }), offer);
    const { order, first, answer } = await prepare(alice, envelope);
    assert.equal("isReady" in first && first.isReady, false);
    assert.deepEqual(answer, { isReady: true, doing: "ready", ratePerHour: 8_000_000n });
    const { taskId } = await alice.market.createTask(order, [await quote(alice, order)]);
    assert.equal(journal.find({ taskId, index: 0 })?.quote?.ratePerHour, 8_000_000n);
  });

  const aReplica = (seat: number, vCpus = 1) => envelopeOf(vCpus, { group: aGroup(seat) });

  it("is declined before the order if it has roles, and the mesh relay is missing", async () => {
    const envelope = aReplica(1);
    assert.deepEqual((await prepare(alice, envelope)).answer, { refused: { reason: "no-links" } });
  });

  it("is refused if it does not fit beside another replica of its group, so that it can go elsewhere", async (t) => {
    const now = reader.now();
    t.mock.method(reader, "now", () => now);
    node.relay.isRunning = true;
    await prepare(alice, aReplica(1, 5));
    assert.deepEqual((await prepare(alice, aReplica(2, 5))).answer, { refused: { reason: "busy" } });
  });

  it("shares its slot with a rival rather than with a replica of its group", async () => {
    node.relay.isRunning = true;
    const first = await prepare(alice, aReplica(1, 4));
    const rival = await prepare(bob, envelopeOf(4));
    const second = await prepare(alice, aReplica(2, 4));
    const quotes = [
      await quote(alice, first.order),
      await quote(bob, rival.order),
      await quote(alice, second.order),
    ] as const;
    assert.equal(quotes[2].nonce, quotes[1].nonce);
    await alice.market.createTask(first.order, [quotes[0]]);
    await alice.market.createTask(second.order, [quotes[2]]);
  });

  it("shares its slot with another one that does not fit beside it: the first hire voids the other quote", async () => {
    const envelope = envelopeOf(8);
    const [first, second] = [await prepare(alice, envelope), await prepare(bob, envelope)];
    assert.ok("isReady" in second.answer && second.answer.isReady, "it gets its pod when it is hired");
    assert.equal(node.cluster.size, 1);
    const quotes = [await quote(alice, first.order), await quote(bob, second.order)] as const;
    assert.equal(quotes[0].nonce, quotes[1].nonce);
    await bob.market.createTask(second.order, [quotes[1]]);
    await assert.rejects(alice.market.createTask(first.order, [quotes[0]]));
  });

  it("costs what all of its workers cost, and shares a slot if they do not all fit", async () => {
    const envelope = envelopeOf(2, { workers: 3 });
    const [first, second] = [await prepare(alice, envelope), await prepare(bob, envelope)];
    const quotes = [await quote(alice, first.order), await quote(bob, second.order)] as const;
    assert.equal(quotes[0].ratePerHour, 6_000_000n);
    assert.equal(quotes[0].nonce, quotes[1].nonce);
  });

  it("gets a slot of its own if both fit", async () => {
    const envelope = envelopeOf(4);
    const [first, second] = [await prepare(alice, envelope), await prepare(bob, envelope)];
    const quotes = [await quote(alice, first.order), await quote(bob, second.order)] as const;
    assert.notEqual(quotes[0].nonce, quotes[1].nonce);
    await alice.market.createTask(first.order, [quotes[0]]);
    await bob.market.createTask(second.order, [quotes[1]]);
  });

  it("is refused without a balance for the prepaid time, or with nothing prepaid", async () => {
    const poor = await chain.account({ balance: 7 });
    const envelope = envelopeOf(8);
    await prepare(poor, envelope);
    await prepare(alice, envelope, anOrder(envelope, { prepaid: 0 }));
    await prepare(alice, envelope, anOrder(envelope, { prepaid: 3_599 }));
    assert.deepEqual(node.refusals, ["balance", "prepaid", "prepaid"]);
    assert.equal(node.cluster.size, 0);
  });

  it("needs a balance for all of its leases that wait here", async () => {
    const envelope = envelopeOf(1);
    const order = anOrder(envelope);
    const poor = await chain.account({ balance: 2 });
    for (const index of [0, 1, 2]) await node.desk.prepare({ order, index, envelope }, callerOf(poor));
    assert.deepEqual(node.refusals, ["balance"]);
  });

  it("is made ready and hired while another one of its account still uploads", async () => {
    const envelope = envelopeOf(1);
    const [slow, quick] = [anOrder(envelope), anOrder(envelope)];
    const doing = async (order: Order) => {
      await node.look();
      const answer = await node.desk.prepare({ order, index: 0, envelope }, callerOf(alice));
      return "doing" in answer && answer.doing;
    };
    for (const order of [slow, quick]) await doing(order);
    await give(leaseOf(alice, quick));
    assert.equal(await doing(quick), "ready");
    await alice.market.createTask(quick, [await quote(alice, quick)]);
    assert.deepEqual([await doing(slow), node.cluster.size], ["waiting for the task's data", 2]);
  });

  it("waits while another one of its account needs the balance", async (t) => {
    // An order that is silent for a while makes way.
    const now = reader.now();
    t.mock.method(reader, "now", () => now);
    const envelope = envelopeOf(2);
    const poor = await chain.account({ balance: 3 });
    await prepare(poor, envelope);
    const { answer } = await prepare(poor, envelope);
    assert.ok("isReady" in answer && !answer.isReady);
    assert.match(answer.doing, /another order of this account/);
    assert.equal(node.cluster.size, 1);
  });

  it("is not ready before the task's data has arrived, and lies in the pods", async () => {
    const envelope = envelopeOf(1);
    const order = anOrder(envelope);
    const ask = () => node.desk.prepare({ order, index: 0, envelope }, callerOf(alice));
    const doing = async () => {
      const answer = await ask();
      return "doing" in answer ? [answer.isReady, answer.doing] : answer;
    };
    await ask();
    await node.look();
    assert.deepEqual(await doing(), [false, "waiting for the task's data"]);
    await give(leaseOf(alice, order));
    assert.deepEqual(await doing(), [false, "putting the task's data into the pods"]);
    await node.look();
    assert.deepEqual(await doing(), [true, "ready"]);
  });

  it("is not quoted for others, or before it was prepared", async () => {
    const { order } = await prepare(alice, envelopeOf(1));
    const { taskId } = leaseOf(alice, order);
    const refused = { refused: { reason: "not-prepared" } };
    assert.deepEqual(await node.desk.quote({ taskId, index: 0 }, callerOf(bob)), refused);
    assert.deepEqual(await node.desk.quote({ taskId, index: 1 }, callerOf(alice)), refused);
  });

  it("makes its consumer a customer only if that has money or a lease", async () => {
    const policy = createAccessPolicy(journal, node.accounts, allocator);
    assert.equal(await policy.isCustomer(alice.address), true);
    assert.equal(await policy.isCustomer(account.address), false);
  });
});
