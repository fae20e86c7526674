import assert from "node:assert/strict";
import { before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import {
  addressOfPublicKey,
  encodeHeartbeat,
  type Heartbeat,
  heartbeatTopic,
  MIN_HEARTBEAT_GAP_MS,
  registryPublicKey,
} from "@dekuper/protocol";
import type { PublicKey } from "@libp2p/interface";
import { peerIdFromString } from "@libp2p/peer-id";
import type { Address } from "viem";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import {
  aHeartbeat,
  beatUntil,
  deployment,
  eventually,
  nodeOf,
  Registry,
  startTestNode,
  stopPeersAfterUse,
  type TestNode,
} from "../network.ts";
import { startStranger } from "../stranger.ts";

interface Rpc {
  readonly messages?: readonly { readonly signature: Uint8Array }[];
}

const topic = heartbeatTopic(deployment);

/** Starts a node in a market, and waits until it is connected to all others. */
async function aNodeIn(registry: Registry): Promise<TestNode> {
  const node = await startTestNode({ registry });
  await eventually("it is connected", () => node.peer.connectedNodes().length === registry.nodes.size - 1);
  return node;
}

const knownTo = (seer: TestNode, seen: Address) => seer.peer.presence().get(seen)?.heartbeat;

describe("four nodes", () => {
  stopPeersAfterUse();

  const registry = new Registry();
  let nodes: readonly [TestNode, TestNode, TestNode, TestNode];
  before(async () => {
    const aNode = () => aNodeIn(registry);
    nodes = [await aNode(), await aNode(), await aNode(), await aNode()];
  });

  it("have one key each: peer id, registered key and chain address agree", () => {
    for (const { key, peer, node } of nodes) {
      const id = peerIdFromString(peer.peerId);
      assert.ok(id.type === "secp256k1");
      assert.equal(addressOfPublicKey(id.publicKey.raw), node);
      assert.equal(privateKeyToAccount(key).address, node);
      assert.equal(registry.find(node)?.publicKey, registryPublicKey(id.publicKey.raw));
      assert.ok(peer.multiaddrs.every((text) => text.endsWith(`/p2p/${peer.peerId}`)));
    }
  });

  it("are all present to each other by their heartbeats", async () => {
    await beatUntil("each node sees the three others", nodes, () =>
      nodes.every(({ peer }) => peer.presence().size === 3),
    );
    for (const { peer, node } of nodes) {
      assert.ok(!peer.presence().has(node), "a node does not count itself");
      assert.ok(peer.heartbeatsReceived >= 3);
    }
  });

  it("see the newest state of each other", async () => {
    const [first, ...others] = nodes;
    const allSee = (leases: number) => () =>
      others.every((seer) => knownTo(seer, first.node)?.leases === leases);
    await beatUntil("the others see no lease", [first], allSee(0));
    await beatUntil("the others see two leases", [first], allSee(2), { leases: 2, freeGpus: 0 });
  });

  it("miss a node that is silent or unregistered", async () => {
    const [, , third, fourth] = nodes;
    const since = Date.now();
    await beatUntil(
      "the third is seen",
      [third],
      () => (knownTo(fourth, third.node)?.issuedAt ?? 0) >= since,
    );
    fourth.clock.skewMs = 20_000;
    assert.equal(knownTo(fourth, third.node), undefined, "20 seconds later");
    fourth.clock.skewMs = 0;
    assert.notEqual(knownTo(fourth, third.node), undefined);
    const entry = registry.nodes.get(third.node);
    registry.nodes.delete(third.node);
    assert.equal(knownTo(fourth, third.node), undefined);
    if (entry !== undefined) registry.nodes.set(third.node, entry);
  });
});

describe("heartbeats that do not count", () => {
  stopPeersAfterUse();

  // These two send no heartbeats, so all that they count comes from a test's voices.
  const registry = new Registry();
  let first: TestNode;
  let second: TestNode;
  before(async () => {
    [first, second] = [await aNodeIn(registry), await aNodeIn(registry)];
  });

  /** Connected to one node with a key that is registered, unless a test takes another. */
  async function aVoice(key = generatePrivateKey(), isRegistered = true) {
    const stranger = await startStranger(key);
    const node = nodeOf(key);
    if (isRegistered) registry.register(key, []);
    stranger.libp2p.services.pubsub.subscribe(topic);
    await stranger.connect(first);
    await stranger.untilHeardBy(first, topic);
    const say = async (change: Partial<Heartbeat> | Uint8Array = {}) => {
      const data =
        change instanceof Uint8Array ? change : encodeHeartbeat({ ...aHeartbeat(node), ...change });
      await stranger.libp2p.services.pubsub.publish(topic, data);
    };
    return { node, say, stranger };
  }

  const dropped = ({ counts }: TestNode) =>
    (counts.heartbeats_ignored ?? 0) + (counts.heartbeats_rejected ?? 0);

  /** Says it until the node has dropped it; nothing of it may have been taken, nor passed on. */
  async function isDropped(
    voice: Awaited<ReturnType<typeof aVoice>>,
    change: Partial<Heartbeat> | Uint8Array,
  ) {
    const earlier = dropped(first);
    const known = knownTo(first, voice.node);
    await voice.say(change);
    await eventually("it was dropped", () => dropped(first) > earlier);
    assert.deepEqual(knownTo(first, voice.node), known);
    if (known === undefined) assert.equal(knownTo(second, voice.node), undefined);
  }

  async function isTaken(voice: Awaited<ReturnType<typeof aVoice>>, change: Partial<Heartbeat> = {}) {
    await sleep(MIN_HEARTBEAT_GAP_MS + 50);
    const said = { ...aHeartbeat(voice.node), ...change };
    await voice.say(said);
    await eventually("it was taken", () => knownTo(first, voice.node)?.seq === said.seq);
    return said;
  }

  it("are those that are replayed or older than what came before", async () => {
    const voice = await aVoice();
    const said = await isTaken(voice);
    await sleep(MIN_HEARTBEAT_GAP_MS + 50);
    await isDropped(voice, said);
    await isDropped(voice, { seq: said.seq - 1 });
    await isTaken(voice);
  });

  it("are copies of one, whose signature is checked only once", async (t) => {
    const voice = await aVoice();
    const { peerId, services } = voice.stranger.libp2p;
    const sender = services.pubsub as unknown as { sendRpc(to: string, rpc: Rpc): boolean };
    const sent = t.mock.method(sender, "sendRpc");
    const checks = t.mock.method(Object.getPrototypeOf(peerId.publicKey) as PublicKey, "verify");
    await isTaken(voice);
    const rpc = sent.mock.calls.map((call) => call.arguments[1]).find((one) => one.messages?.length);
    const signature = rpc?.messages?.[0]?.signature;
    assert.ok(rpc !== undefined && signature !== undefined);
    for (let copy = 0; copy < 20; copy++) sender.sendRpc(first.peer.peerId, rpc);
    await isTaken(voice); // it came behind the copies
    const { length } = checks.mock.calls.filter((call) => Buffer.compare(call.arguments[1], signature) === 0);
    assert.ok(length >= 1 && length < 5, `two nodes checked it ${length} times`);
  });

  it("are those of an earlier instance of the same node", async () => {
    const voice = await aVoice();
    const said = await isTaken(voice);
    await isDropped(voice, { instanceId: "cd".repeat(16), issuedAt: said.issuedAt - 1, seq: said.seq + 5 });
    await isTaken(voice, { instanceId: "cd".repeat(16) });
  });

  it("are those more than 30 seconds off, either way", async (t) => {
    const voice = await aVoice();
    const now = Date.now();
    t.mock.method(first.clock, "now", () => now);
    await isDropped(voice, { issuedAt: now - 31_000 });
    await isDropped(voice, { issuedAt: now + 32_000 });
    await isTaken(voice, { issuedAt: now - 25_000 });
  });

  it("are those in another node's name", async () => {
    const voice = await aVoice();
    await isDropped(voice, { node: second.node });
    assert.notEqual(knownTo(first, second.node)?.instanceId, "ab".repeat(16));
  });

  it("are those of a peer that is not registered", async () => {
    await isDropped(await aVoice(generatePrivateKey(), false), {});
  });

  it("are those that cannot be read", async () => {
    await isDropped(await aVoice(), Buffer.from("not json"));
    await isDropped(await aVoice(), Buffer.alloc(1025, "x"));
  });

  it("are those that come too fast, so a flood is passed on at a bounded rate", async () => {
    const voice = await aVoice();
    const earlier = first.peer.heartbeatsReceived;
    const judged = () => first.peer.heartbeatsReceived + dropped(first);
    const [begun, all] = [Date.now(), judged() + 50];
    for (let index = 0; index < 50; index++) await voice.say({ seq: begun + index });
    await eventually("the flood has arrived", () => judged() >= all);
    const most = 1 + Math.ceil((Date.now() - begun) / MIN_HEARTBEAT_GAP_MS);
    assert.ok(first.peer.heartbeatsReceived - earlier <= most + 1);
  });
});
