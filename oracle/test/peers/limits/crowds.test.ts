import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { describe, it } from "node:test";
import { callPut, encodeRequest, envelopeOf, type FramedStream, MAX_SEALED_BYTES } from "@dekuper/protocol";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { DEFAULT_PEER_LIMITS } from "../../../src/peers/options.ts";
import { aTaskSpec } from "../../task-spec.ts";
import {
  aPart,
  eventually,
  PATIENT_MS,
  started,
  startTestNode,
  stopPeersAfterUse,
  type TestNode,
  taskIdOf,
} from "../network.ts";
import { aCustomer, type Stranger, startStranger } from "../stranger.ts";

const MIB = 2 ** 20;
const lease = { taskId: taskIdOf(1), index: 0 };
/** Other hosts than the consumer's, as far as the node can tell. */
const attackers = ["127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.0.5"];
const envelope = envelopeOf(aTaskSpec());

const aStranger = (host?: string) => startStranger(generatePrivateKey(), host);

async function aSocket(node: TestNode, localAddress: string): Promise<Socket> {
  const port = Number(/tcp\/(\d+)\/p2p/.exec(node.peer.multiaddrs.join(" "))?.[1]);
  const socket = connect({ port, host: "127.0.0.1", localAddress });
  socket.on("error", () => undefined);
  started.push({ stop: () => socket.destroy() });
  await once(socket, "connect");
  return socket;
}

describe("four addresses that take all connections and stay silent", () => {
  stopPeersAfterUse();

  it("do not keep a consumer out", async () => {
    const node = await startTestNode();
    const { most } = DEFAULT_PEER_LIMITS.stranger.connections;
    for (const host of attackers)
      await Promise.all(Array.from({ length: most / attackers.length }, () => aSocket(node, host)));
    const consumer = await aStranger();
    assert.ok("ratePerHour" in (await consumer.ask(node, "offer", { envelope })));
    assert.ok((node.counts.connections_evicted ?? 0) > 0);
  });

  it("lose them after the time that a handshake may take", async () => {
    const node = await startTestNode({ limits: { handshakeMs: 200 } });
    const socket = (await aSocket(node, "127.0.0.2")).resume();
    await eventually("it is closed", () => socket.destroyed);
  });

  it("do not disconnect a customer", async () => {
    const connections = { most: 8, mostOfOne: 8 };
    const node = await startTestNode({
      limits: { stranger: { ...DEFAULT_PEER_LIMITS.stranger, connections } },
    });
    const customer = await aCustomer(node);
    for (let round = 0; round < 5; round++) await Promise.all(attackers.map((host) => aSocket(node, host)));
    assert.equal(customer.libp2p.getConnections().length, 1);
    await customer.ask(node, "offer", { envelope });
  });

  it("do not get more connections than their share, however fast they try", async () => {
    const node = await startTestNode({
      limits: { newConnections: { burst: 4, perSecond: 0.001 } },
    });
    const sockets = await Promise.all(Array.from({ length: 12 }, () => aSocket(node, "127.0.0.2")));
    await eventually("eight are closed", () => sockets.filter(({ destroyed }) => destroyed).length === 8);
    assert.equal(node.counts.connections_refused, 8);
    await (await aStranger()).connect(node);
  });
});

describe("fifty clients of one account", () => {
  stopPeersAfterUse();

  it("keep their connections and streams", async () => {
    const node = await startTestNode({ limits: { headerMs: PATIENT_MS, streamIdleMs: PATIENT_MS } });
    const { consumer } = await aCustomer(node);
    const clients = [];
    for (let at = 0; at < 50; at++) {
      const client = await aStranger(attackers[at % attackers.length]);
      await client.hello(node, consumer);
      await Promise.all([client.open(node, "logs"), client.open(node, "status")]);
      clients.push(client);
    }
    assert.equal(node.counts.connections_evicted ?? 0, 0);
    for (const { libp2p } of clients) {
      const streams = libp2p.getConnections().flatMap((connection) => connection.streams);
      assert.equal(streams.filter(({ protocol }) => /logs|status/.test(protocol)).length, 2);
    }
  });
});

describe("streams that say nothing", () => {
  stopPeersAfterUse();

  async function openSilent(node: TestNode, host: string, count: number): Promise<FramedStream[]> {
    const attacker = await aStranger(host);
    return Promise.all(Array.from({ length: count }, () => attacker.open(node, "offer")));
  }

  it("make way for those of others", async () => {
    const streams = { most: 16, mostOfOne: 16 };
    const node = await startTestNode({
      limits: { headerMs: PATIENT_MS, stranger: { ...DEFAULT_PEER_LIMITS.stranger, streams } },
    });
    for (const host of attackers) await openSilent(node, host, 4);
    const consumer = await aStranger();
    assert.ok("ratePerHour" in (await consumer.ask(node, "offer", { envelope })));
  });

  it("end after the time that a request may take, even if a byte comes now and then", async () => {
    const node = await startTestNode({ limits: { headerMs: 500 } });
    const [stream] = await openSilent(node, "127.0.0.2", 1);
    assert.ok(stream !== undefined);
    const request = encodeRequest("offer", { envelope });
    const trickle = setInterval(() => void stream.write(request.subarray(0, 1)).catch(() => undefined), 100);
    started.push({ stop: () => clearInterval(trickle) });
    const answer = Buffer.from((await stream.readFrame(16_384)) ?? []).toString();
    assert.match(answer, /failure/);
  });
});

describe("eight accounts that announce as many parts as they can and send one byte of each", () => {
  stopPeersAfterUse();

  it("leave memory to others", async () => {
    const node = await startTestNode({ limits: { partsInMemory: 8, streamIdleMs: PATIENT_MS } });
    for (let liar = 0; liar < 8; liar++) {
      const client = await aCustomer(node);
      for (let count = 0; count < 8; count++) {
        const stream = await client.open(node, "put");
        const { name } = aPart(`${liar} ${count}`);
        await stream.writeFrame(encodeRequest("put", { ...lease, digest: name, size: MAX_SEALED_BYTES }));
        await stream.write(Buffer.alloc(1));
      }
    }
    const customer = await aCustomer(node);
    const { name, bytes } = aPart(Buffer.alloc(MIB));
    const request = { ...lease, digest: name, size: MIB };
    await callPut(await customer.open(node, "put"), request, async () => bytes);
    assert.deepEqual(await node.blobs.lacks([name]), []);
  });
});

describe("endless requests", () => {
  stopPeersAfterUse();

  const slow = { burst: 16, perSecond: 0.001 };

  it("of a host are refused, while other hosts and customers get answers", async () => {
    const node = await startTestNode({
      limits: { stranger: { ...DEFAULT_PEER_LIMITS.stranger, requests: slow } },
    });
    const attacker = await aStranger("127.0.0.2");
    const ask = (client: Stranger) => client.ask(node, "offer", { envelope });
    for (let times = 0; times < 8; times++) await ask(attacker);
    await assert.rejects(ask(attacker), { code: "TIMED_OUT" });
    await ask(await aStranger());
    await ask(await aCustomer(node));
  });

  it("for quotes are bounded for each consumer, however many clients he has", async () => {
    const node = await startTestNode({
      limits: { requestWaitMs: 0, customer: { ...DEFAULT_PEER_LIMITS.customer, requests: slow } },
    });
    const consumer = privateKeyToAccount(generatePrivateKey());
    node.customers.add(consumer.address);
    const clients = [await aStranger(), await aStranger("127.0.0.2")];
    for (const client of clients) await client.hello(node, consumer);
    const outcomes: string[] = [];
    for (const client of [...clients, ...clients])
      await client.ask(node, "quote", lease).then(
        () => outcomes.push("answered"),
        (error: { code: string }) => outcomes.push(error.code),
      );
    assert.deepEqual(outcomes, ["answered", "answered", "TIMED_OUT", "TIMED_OUT"]);
  });
});
