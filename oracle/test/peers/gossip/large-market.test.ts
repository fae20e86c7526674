import assert from "node:assert/strict";
import { before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { createNodeLinks } from "@dekuper/client/node";
import {
  encodeHeartbeat,
  heartbeatIntervalMs,
  heartbeatTopic,
  MIN_HEARTBEAT_GAP_MS,
  PRESENCE_TIMEOUT_MS,
} from "@dekuper/protocol";
import { privateKeyFromRaw } from "@libp2p/crypto/keys";
import { type Hex, hexToBytes } from "viem";
import { generatePrivateKey } from "viem/accounts";
import { HeartbeatCache } from "../../../src/peers/gossip/roster.ts";
import { gossipMessageOf } from "../gossip-message.ts";
import {
  aHeartbeat,
  beatUntil,
  deployment,
  eventually,
  nodeOf,
  Registry,
  started,
  startTestNode,
  stopPeersAfterUse,
  type TestNode,
} from "../network.ts";
import { startStranger } from "../stranger.ts";

const topic = heartbeatTopic(deployment);
const INTERVAL_MS = 300_000;
const SIGNERS = 70;

async function gossipOf(secret: Hex) {
  const key = privateKeyFromRaw(hexToBytes(secret));
  const data = encodeHeartbeat({ ...aHeartbeat(nodeOf(secret)), intervalMs: INTERVAL_MS });
  return gossipMessageOf(key, topic, data);
}

/** Connects a peer that listens to heartbeats. */
async function aListener(at: TestNode) {
  const stranger = await startStranger();
  const { pubsub } = stranger.libp2p.services;
  const router = pubsub as unknown as { handleIWant: unknown; sendRpc(peer: string, rpc: object): void };
  pubsub.subscribe(topic);
  await stranger.connect(at);
  await stranger.untilHeardBy(at, topic);
  return {
    /** Announces heartbeats as a peer outside the mesh does, and sends all that the node asks for in one message. */
    announce: async (secrets: readonly Hex[]) => {
      const messages = await Promise.all(secrets.map(gossipOf));
      router.handleIWant = (_peer: string, [wanted]: { messageIDs: Uint8Array[] }[]) =>
        messages.slice(0, wanted?.messageIDs.length);
      const ihave = [{ topicID: topic, messageIDs: messages.map(({ seqno }) => seqno) }];
      router.sendRpc(at.peer.peerId, { subscriptions: [], messages: [], control: { ihave } });
    },
    /** Passes on a heartbeat of a node far away. */
    forward: async (secret: Hex) =>
      router.sendRpc(at.peer.peerId, { subscriptions: [], messages: [await gossipOf(secret)] }),
  };
}

describe("a market whose nodes send seldom", () => {
  stopPeersAfterUse();

  const registry = new Registry();
  const keys = Array.from({ length: SIGNERS }, generatePrivateKey);
  const signers = keys.map((key) => registry.register(key, []).node);
  const first = signers[0] ?? assert.fail();
  let hub: TestNode;
  let forward: (key: Hex) => Promise<void>;
  before(async () => {
    hub = await startTestNode({ registry, limits: { dialedNodes: 1 } });
    ({ forward } = await aListener(hub));
    await untilAllAreHeardBy(hub);
  });

  const untilAllAreHeardBy = ({ peer }: TestNode) =>
    eventually("it has heard all", async () => {
      const heard = peer.presence();
      const missing = keys.filter((_, at) => !heard.has(signers[at] ?? first));
      // Signing them all again and again would stall the handshake of a node that is still connecting.
      await Promise.all(missing.slice(0, heard.size === 0 ? 1 : undefined).map(forward));
      if (missing.length > 0) await sleep(500);
      return missing.length === 0;
    });

  /** Starts a registered node that dials the hub alone, and hears the market through it. */
  async function aNodeAtHub(key = generatePrivateKey()): Promise<TestNode> {
    registry.register(key, []);
    const onlyHub = Object.assign(new Registry(), { find: (node: Hex) => registry.find(node) });
    onlyHub.register(hub.key, hub.peer.multiaddrs);
    return startTestNode({ registry: onlyHub, key });
  }

  function aClient() {
    const network = { name: "test", local: true, rpcUrls: [], deployment, images: {} };
    const links = createNodeLinks({ network, directory: registry });
    started.push(links);
    return links;
  }

  it("counts a node as online until it has missed two heartbeats, and remembers when it was heard", () => {
    const { receivedAt } = hub.peer.presence().get(first) ?? assert.fail();
    const isOnlineAfter = (ms: number) => {
      hub.clock.skewMs = receivedAt + ms - Date.now();
      return hub.peer.presence().has(first);
    };
    const seen = [isOnlineAfter(2 * INTERVAL_MS), isOnlineAfter(2 * INTERVAL_MS + PRESENCE_TIMEOUT_MS)];
    assert.equal(hub.peer.lastHeardAt(first), receivedAt);
    hub.clock.skewMs = 0;
    assert.deepEqual(seen, [true, false]);
  });

  it("shows a new client all nodes before their next heartbeats, but none whose heartbeat was changed", async (t) => {
    const { answer } = HeartbeatCache.prototype;
    t.mock.method(HeartbeatCache.prototype, "answer", function (this: HeartbeatCache, nodes: typeof signers) {
      const heartbeats = answer.call(this, nodes).heartbeats.map((signed) => {
        const text = atob(signed.data);
        const data = text.includes(first) ? text.replace('"freeGpus":1', '"freeGpus":0') : text;
        return { ...signed, data: btoa(data) };
      });
      return { heartbeats };
    });
    const links = aClient();
    const isShown = (node: Hex) => links.presence().get(node)?.heartbeat.freeGpus === 1;
    await eventually("it knows them", () => signers.slice(1).every(isShown));
    assert.notEqual(links.presence().get(first)?.heartbeat.freeGpus, 0);
  });

  it("does not lose the heartbeat of a node that it has to look up first", async (t) => {
    const key = generatePrivateKey();
    const [node, find] = [nodeOf(key), t.mock.method(registry, "find")];
    await forward(key);
    await eventually("it is looked up", () => find.mock.calls.some((call) => call.arguments[0] === node));
    registry.register(key, []);
    await eventually("it is online", () => hub.peer.presence().has(node));
  });

  it("hears a node stretch its interval, and shorten it when it stops", async () => {
    const other = await aNodeAtHub();
    await untilAllAreHeardBy(other);
    const promised = () => hub.peer.presence().get(other.node)?.heartbeat.intervalMs ?? 0;
    await beatUntil("it is stretched", [other], () => promised() > heartbeatIntervalMs(SIGNERS));
    await sleep(MIN_HEARTBEAT_GAP_MS);
    await other.peer.stop();
    await eventually("it is short", () => promised() === heartbeatIntervalMs(1));
  });

  it("keeps hearing a peer that announces more heartbeats than one message can hold", async () => {
    const node = await startTestNode({
      registry: Object.assign(new Registry(), { find: (one: Hex) => registry.find(one) }),
    });
    const peer = await aListener(node);
    await peer.announce([...keys, ...keys, ...keys]);
    await eventually("it gets what it has asked for", () => node.peer.presence().has(first));
    const last = keys.at(-1) ?? assert.fail();
    await peer.forward(last);
    await eventually("it hears the next", () => node.peer.presence().has(nodeOf(last)));
  });

  it("still tells two daemons with one key about each other", async () => {
    const one = await aNodeAtHub();
    await untilAllAreHeardBy(one);
    const twins = [one, await aNodeAtHub(one.key)];
    await beatUntil("both know", twins, () => twins.every(({ counts }) => counts.twin_heartbeats));
  });
});
