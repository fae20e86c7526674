import assert from "node:assert/strict";
import { beforeEach, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import {
  canonicalJson,
  encodeHeartbeat,
  FramedStream,
  heartbeatTopic,
  MIN_HEARTBEAT_GAP_MS,
  PROTOCOL,
  peerExchangeName,
} from "@dekuper/protocol";
import { privateKeyFromRaw } from "@libp2p/crypto/keys";
import { hexToBytes } from "viem";
import { generatePrivateKey } from "viem/accounts";
import { heartbeatToJson } from "../../../src/peers/gossip/peer-exchange.ts";
import { signHeartbeat } from "../../../src/peers/gossip/signed-heartbeat.ts";
import {
  aHeartbeat,
  deployment,
  eventually,
  Registry,
  startTestNode,
  stopPeersAfterUse,
  type TestNode,
} from "../network.ts";
import { renumber } from "../renumber.ts";
import { startStranger } from "../stranger.ts";

const key = generatePrivateKey();
const instances = { one: "01".repeat(16), two: "02".repeat(16), three: "03".repeat(16) };
let registry: Registry;
let witness: TestNode;

async function start(instanceId: string): Promise<TestNode> {
  const node = await startTestNode({ registry, key, instanceId });
  await eventually("it is connected to the witness", () => node.peer.connectedNodes().includes(witness.node));
  return node;
}

/** What the witness last heard under the key, after some time for it to arrive. */
async function heard(): Promise<string | undefined> {
  await sleep(MIN_HEARTBEAT_GAP_MS + 50);
  return [...witness.peer.presence().values()][0]?.heartbeat.instanceId;
}

describe("two daemons under one key", () => {
  stopPeersAfterUse();

  beforeEach(async () => {
    registry = new Registry();
    witness = await startTestNode({ registry });
  });

  it("notice each other by their instance ids, and raise no alarm about their own heartbeats", async () => {
    const one = await start(instances.one);
    const seen = { one: new Set<string>(), two: new Set<string>() };
    one.peer.onTwin(({ instanceId }) => seen.one.add(instanceId));
    await eventually("the witness hears the first", async () => {
      await one.beat();
      return (await heard()) === instances.one;
    });
    assert.equal(seen.one.size, 0);
    const two = await start(instances.two);
    two.peer.onTwin(({ instanceId }) => seen.two.add(instanceId));
    await eventually("both have seen a twin", async () => {
      await Promise.all([one.beat(), two.beat()]);
      await sleep(MIN_HEARTBEAT_GAP_MS + 50);
      return seen.one.size > 0 && seen.two.size > 0;
    });
    assert.deepEqual([...seen.one], [instances.two]);
    assert.deepEqual([...seen.two], [instances.one]);
    assert.ok((one.counts.twin_heartbeats ?? 0) > 0);
  });

  it("notice each other if their protocol numbers differ", async () => {
    const twins = [await start(instances.one), await start(instances.two)] as const;
    await renumber(twins[0].peer, deployment, PROTOCOL - 1);
    await eventually("both have seen a twin", async () => {
      await Promise.all([twins[0].beat({ protocol: PROTOCOL - 1 }), twins[1].beat()]);
      await sleep(MIN_HEARTBEAT_GAP_MS + 50);
      return twins.every(({ counts }) => counts.twin_heartbeats);
    });
  });

  it("are not seen where one daemon was restarted", async () => {
    const past = await start(instances.two);
    await eventually("the witness hears it", async () => {
      await past.beat();
      return (await heard()) === instances.two;
    });
    await past.peer.stop();
    const again = await start(instances.three);
    let alarms = 0;
    again.peer.onTwin(() => alarms++);
    await eventually("the witness hears the restarted daemon", async () => {
      await again.beat();
      return (await heard()) === instances.three;
    });
    const answered = again.counts.channel_requests ?? 0;
    await eventually(
      "they have exchanged what they know",
      () => (again.counts.channel_requests ?? 0) > answered,
    );
    assert.equal(alarms, 0);
  });

  it("cannot be made up by others: the key has to sign the heartbeat", async () => {
    const one = await start(instances.one);
    let alarms = 0;
    one.peer.onTwin(() => alarms++);
    await one.beat();
    const forged = encodeHeartbeat({
      ...aHeartbeat(one.node),
      instanceId: instances.two,
      issuedAt: Date.now() + 500,
    });
    const liarsKey = generatePrivateKey();
    registry.register(liarsKey, []);
    const liar = await startStranger(liarsKey);
    const signer = privateKeyFromRaw(hexToBytes(liarsKey));
    const signed = await signHeartbeat(signer, heartbeatTopic(deployment), forged);
    const heartbeat = heartbeatToJson(signed);
    let told = 0;
    await liar.libp2p.handle(peerExchangeName(deployment), async (raw) => {
      const stream = new FramedStream(raw, { idleMs: 5_000 });
      await stream.writeFrame(canonicalJson({ peers: [], heartbeat }));
      await stream.end();
      told++;
    });
    await liar.connect(one);
    assert.deepEqual((await liar.say(witness, "peers", { heartbeat }))?.failure, undefined);
    await eventually("the node has been told, by the liar and by the one who was lied to", () => {
      return told >= 2 && (witness.counts.channel_requests ?? 0) >= 4;
    });
    assert.equal(alarms, 0);
  });
});
