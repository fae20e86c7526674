import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { buffer } from "node:stream/consumers";
import { describe, it } from "node:test";
import {
  callGet,
  callLogs,
  callPut,
  canonicalJson,
  encodeFrame,
  encodeRequest,
  linkTypedData,
  MAX_HEADER_BYTES,
  MAX_SEALED_BYTES,
} from "@dekuper/protocol";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { readablePinPrefix, uploadPinOf } from "../../src/storage/chunks/pins.ts";
import { aPart, deployment, eventually, startTestNode, type TestPart, taskIdOf, waiting } from "./network.ts";
import { aCustomer, type Stranger, startStranger } from "./stranger.ts";

const MIB = 2 ** 20;
const lease = { taskId: taskIdOf(1), index: 0 };
const account = () => privateKeyToAccount(generatePrivateKey());

const asked: string[] = [];
const node = await startTestNode({
  answers: {
    status: async (_, { consumer }) => {
      asked.push(`${consumer}`);
      return waiting;
    },
  },
});

/** Lets the node soon end a stream of `work` on which nothing moves. On a slow machine, it would end others too. */
async function impatiently(work: () => Promise<unknown>): Promise<void> {
  const { limits } = (node.peer as unknown as { context: { limits: { streamIdleMs: number } } }).context;
  const { streamIdleMs } = limits;
  limits.streamIdleMs = 3_000;
  await work().finally(() => Object.assign(limits, { streamIdleMs }));
}

describe("a link", () => {
  it("says for whom a client speaks, as soon as the consumer's key has signed it", async () => {
    const client = await startStranger();
    await assert.rejects(client.ask(node, "status", lease), { code: "NOT_ALLOWED" });
    const consumer = account();
    await client.hello(node, consumer);
    await client.ask(node, "status", lease);
    assert.equal(asked.at(-1), consumer.address);
  });

  it("is refused with the signature of another key, or for another peer", async () => {
    const [client, other] = [await startStranger(), await startStranger()];
    const { address } = account();
    const peerId = client.libp2p.peerId.toString();
    const signature = await account().signTypedData(linkTypedData(deployment, peerId));
    await assert.rejects(client.ask(node, "hello", { consumer: address, signature }), {
      code: "NOT_ALLOWED",
    });
    const consumer = account();
    const forOther = await consumer.signTypedData(linkTypedData(deployment, other.libp2p.peerId.toString()));
    const hello = { consumer: consumer.address, signature: forOther };
    await assert.rejects(client.ask(node, "hello", hello), { code: "NOT_ALLOWED" });
  });

  it("ends with the connection", async () => {
    const client = await aCustomer(node);
    await client.libp2p.hangUp(client.libp2p.getPeers()[0] ?? client.libp2p.peerId);
    await eventually("the node has forgotten it", () =>
      client.ask(node, "status", lease).then(
        () => false,
        () => true,
      ),
    );
  });
});

describe("a part", () => {
  const putTo = async (client: Stranger, { name, bytes }: TestPart, read = async () => bytes) =>
    callPut(await client.open(node, "put"), { ...lease, digest: name, size: bytes.length }, read);

  it("is put once: a second time its bytes are not wanted", async () => {
    const client = await aCustomer(node);
    const part = aPart(randomBytes(MAX_SEALED_BYTES));
    await putTo(client, part);
    assert.deepEqual(Buffer.from(await node.blobs.read(part.name)), part.bytes);
    await putTo(client, part, () => assert.fail("the bytes were read"));
    const given = await node.blobs.partsOf([uploadPinOf({ ...lease, consumer: client.consumer.address })]);
    assert.deepEqual([...given.keys()], [part.name]);
  });

  it("is not there if only a piece of it came, and can be put again", async () => {
    const client = await aCustomer(node);
    const part = aPart(randomBytes(MIB));
    await assert.rejects(impatiently(() => putTo(client, part, async () => part.bytes.subarray(0, MIB / 2))));
    assert.deepEqual(await node.blobs.lacks([part.name]), [part.name]);
    await putTo(client, part);
  });

  it("is refused if its bytes have another name, or its consumer has no money", async () => {
    const client = await aCustomer(node);
    const part = { name: aPart("one").name, bytes: Buffer.from("two") };
    await assert.rejects(putTo(client, part), { code: "BLOB_CORRUPT" });
    node.customers.delete(client.consumer.address);
    await assert.rejects(putTo(client, part), { code: "INSUFFICIENT_FUNDS" });
  });

  it("is given to its own consumer alone", async () => {
    const [client, other] = [await aCustomer(node), await aCustomer(node)];
    const part = aPart(randomBytes(MIB));
    await node.blobs.put(`${readablePinPrefix(client.consumer.address)}tree`, part.name, part.bytes);
    const get = async (from: Stranger) => callGet(await from.open(node, "get"), part.name);
    assert.deepEqual(Buffer.from(await get(client)), part.bytes);
    await assert.rejects(get(other), { code: "BLOB_NOT_FOUND" });
  });
});

describe("a log", () => {
  it("is followed by its own consumer until it ends", async () => {
    const [client, other] = [await aCustomer(node), await aCustomer(node)];
    node.leases.push({ ...lease, consumer: client.consumer.address });
    const log = { ...lease, rank: 5 };
    await node.logs.append(log, Buffer.from("one\n"));
    const request = { ...log, offset: 2, follow: true };
    const { offset, bytes } = await callLogs(await client.open(node, "logs"), request);
    assert.equal(offset, 2);
    const reading = buffer(bytes);
    await node.logs.append(log, Buffer.from("two\n"));
    await node.logs.end(log);
    assert.equal((await reading).toString(), "e\ntwo\n");
    const read = async () => callLogs(await other.open(node, "logs"), request);
    await assert.rejects(read, { code: "READ_DENIED" });
  });
});

describe("a slow reader", () => {
  it("is cut in the end, and the node has sent a few MiB at most", async () => {
    const client = await aCustomer(node);
    const part = aPart(randomBytes(MAX_SEALED_BYTES));
    await node.blobs.put(`${readablePinPrefix(client.consumer.address)}tree`, part.name, part.bytes);
    const before = node.counts.blob_bytes_out ?? 0;
    const sent = () => (node.counts.blob_bytes_out ?? 0) - before;
    await impatiently(async () => {
      const raw = await client.raw(node, "get");
      raw.pause(); // before the first byte: its window is never opened again
      raw.send(encodeFrame(encodeRequest("get", { digest: part.name })));
      await eventually("the node has begun", () => raw.readBufferLength > 0);
      await eventually("the node has cut it", () => raw.status !== "open");
    });
    assert.ok(sent() < 6 * MIB, `${sent()} bytes were sent to a reader that reads nothing`);
  });
});

describe("a request that is not valid", () => {
  const digest = `0x${"1".repeat(64)}`;
  const bad: [what: string, header: unknown][] = [
    ["a field too few", {}],
    ["a path as digest", { digest: "../../etc/passwd" }],
    ["half a JSON text", Buffer.from("{")],
    ["bytes that are no text", Buffer.from([0xff, 0xfe])],
    ["a field of the prototype", Buffer.from(`{"__proto__":{"digest":"${digest}"}}`)],
  ];
  const codeOf = (answer: Record<string, unknown> | undefined) =>
    (answer?.failure as { code?: string } | undefined)?.code;

  it("is answered with what is wrong", async () => {
    const client = await aCustomer(node);
    for (const [what, header] of bad)
      assert.equal(codeOf(await client.say(node, "get", header)), "MESSAGE_INVALID", what);
  });

  it("names the field whose number is out of bounds", async () => {
    const client = await aCustomer(node);
    const request = { ...lease, rank: 0, offset: 0, follow: false };
    for (const change of [{ rank: 512 }, { rank: -1 }, { offset: -1 }, { offset: 1e300 }]) {
      const answer = await client.say(node, "logs", { ...request, ...change });
      assert.equal(codeOf(answer), "MESSAGE_INVALID");
      assert.match(JSON.stringify(answer), new RegExp(`request's ${Object.keys(change)[0]}`));
    }
  });

  it("is refused by its length alone if it is too long", async () => {
    const client = await aCustomer(node);
    const padded = canonicalJson({ more: "x".repeat(MAX_HEADER_BYTES) });
    assert.equal(codeOf(await client.say(node, "get", padded)), "MESSAGE_INVALID");
    const stream = await client.open(node, "logs");
    await stream.write(Uint8Array.of(0xff, 0xff, 0xff, 0x7f)); // a frame of 256 MiB, of which nothing follows
    assert.match(Buffer.from((await stream.readFrame(8_192)) ?? []).toString(), /at most 16384 are taken/);
  });

  it("does not reach a node of another market", async () => {
    const client = await aCustomer(node);
    for (const change of [{ chainId: 1 }, { taskRegistry: deployment.nodeRegistry }])
      await assert.rejects(client.raw(node, "offer", { ...deployment, ...change }), {
        name: "UnsupportedProtocolError",
      });
  });
});
