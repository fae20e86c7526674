import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { after, afterEach, beforeEach, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { createLinks } from "@dekuper/client";
import { createNodeLinks } from "@dekuper/client/node";
import {
  type DirectoryNode,
  digestOf,
  envelopeOf,
  registryPublicKey,
  type TreePart,
} from "@dekuper/protocol";
import { tcp } from "@libp2p/tcp";
import type { Address, Hex } from "viem";
import { patterned } from "../../../protocol/test/builders.ts";
import type { NodeDirectory } from "../../src/chain/nodes.ts";
import { uploadChunks } from "../../src/lease/upload/chunks.ts";
import { newSpendingKey } from "../../src/model/keys.ts";
import type { ConnectionOptions, LogPiece, PeerConnections } from "../../src/transport/connections.ts";
import type { TransportFactory } from "../../src/transport/libp2p.ts";
import { aNetwork, aSpec } from "../builders.ts";
import { startFakeNode } from "../fake-node.ts";
import { startFakePartServer } from "../fake-part-server.ts";

const network = aNetwork();
const operator = newSpendingKey();
const consumer = newSpendingKey();
const taskId: Hex = `0x${"12".repeat(32)}`;

/** A registry that knows one node. */
function directoryOf(multiaddrs: readonly string[], { account } = operator): NodeDirectory {
  const entry: DirectoryNode = {
    node: account.address,
    publicKey: registryPublicKey(account.publicKey),
    multiaddrs,
  };
  const find = (address: Address) => (address === entry.node ? entry : undefined);
  return { find, all: () => [entry], lookUp: async (node) => find(node) };
}

async function read(pieces: AsyncIterable<LogPiece>): Promise<LogPiece[]> {
  const all: LogPiece[] = [];
  for await (const piece of pieces) {
    const last = all.at(-1);
    if (last === undefined || last.offset + last.bytes.length < piece.offset) all.push(piece);
    else all.splice(-1, 1, { ...last, bytes: Uint8Array.from([...last.bytes, ...piece.bytes]) });
  }
  return all;
}

/** A part that counts how often it is read. */
function aPart(size: number, seed = 0) {
  const part = patterned(size).map((byte) => byte ^ seed);
  const counted = { sealed: 0 };
  const seal = async () => {
    counted.sealed++;
    return part;
  };
  return Object.assign(counted, { name: digestOf(part), size, seal, part }) satisfies TreePart;
}

const node = await startFakeNode(network, operator.reveal());

describe("links to a node over libp2p", () => {
  const address = operator.account.address;
  const opened: PeerConnections[] = [];
  const linksOf = (change: Partial<ConnectionOptions> = {}) => {
    const directory = directoryOf(node.multiaddrs);
    const made = createNodeLinks({ network, key: consumer, directory, ...change });
    opened.push(made);
    return made;
  };
  let links: PeerConnections;
  beforeEach(() => {
    node.reset();
    links = linksOf();
  });
  afterEach(() => Promise.all(opened.splice(0).map((each) => each.stop())));
  after(() => node.stop());

  it("says hello once for each connection, before what only a consumer may ask", async () => {
    const seen: (Address | undefined)[] = [];
    node.answers.status = async (_, caller) => {
      seen.push(caller);
      return { phase: "running", attempt: 1, workers: ["running"] };
    };
    const ask = () => links.ask(address, "status", { taskId, index: 0 });
    await Promise.all([ask(), ask()]);
    deepEqual(node.asked.sort(), ["hello", "status", "status"]);
    await node.disconnect();
    await ask().catch(ask); // the first may meet the old connection
    equal(node.asked.filter((kind) => kind === "hello").length, 2);
    deepEqual(new Set(seen), new Set([consumer.account.address]));
  });

  it("puts parts across cuts, and does not read again what the node has", async () => {
    const parts = [aPart(700_000), aPart(300_000, 1), aPart(5, 2)] as const;
    node.parts.set(parts[1].name, parts[1].part);
    node.cuts.push(400_000);
    const done: number[] = [];
    await uploadChunks(links, address, { taskId, index: 0 }, parts, {
      onProgress: (sent) => done.push(sent),
    });
    equal(done.at(-1), 1_000_005);
    deepEqual(node.parts.get(parts[0].name), parts[0].part);
    equal(parts[1].sealed, 0);
  });

  const answerHas = (): void => {
    node.answers.has = async ({ parts }) => ({
      missing: parts.flatMap((name, at) => (node.parts.has(name) ? [] : at)),
    });
  };
  const manyParts = (count: number) => Array.from({ length: count }, (_, at) => aPart(100 + at));
  const countOf = (kind: string) => node.asked.filter((asked) => asked === kind).length;

  it("asks about thousands of parts in a few requests, and sends only the missing ones", async () => {
    answerHas();
    const parts = manyParts(2_500);
    for (const { name, part } of parts.slice(3)) node.parts.set(name, part);
    let progress = [0, 1];
    await uploadChunks(links, address, { taskId, index: 0 }, parts, {
      onProgress: (...bytes) => {
        progress = bytes;
      },
    });
    deepEqual([countOf("has"), countOf("put"), node.parts.size], [4, 3, 2_500]);
    equal(progress[0], progress[1]);
  });

  it("uploads to a node that answers no batches, and asks it for none again", async () => {
    const parts = manyParts(100);
    await uploadChunks(links, address, { taskId, index: 0 }, parts);
    deepEqual([countOf("has"), node.parts.size], [1, 100]);
  });

  it("sends a part once if several runs upload it at the same time", async () => {
    answerHas();
    const parts = manyParts(40);
    await Promise.all([0, 1, 2].map((index) => uploadChunks(links, address, { taskId, index }, parts)));
    deepEqual([countOf("put"), node.parts.size], [40, 40]);
  });

  it("gets a part across a cut, and never another one than it asked for", async () => {
    const { name, part } = aPart(600_000, 3);
    node.parts.set(name, part);
    node.cuts.push(100_000);
    deepEqual(await links.get(address, name), part);
    node.parts.set(name, patterned(9));
    await rejects(links.get(address, name), { code: "BLOB_CORRUPT" });
  });

  it("moves parts over TLS where the node has a part server, and over libp2p once that is gone", async (t) => {
    const server = await startFakePartServer(t, node.parts);
    node.answers.parts = async () => server.access;
    const fast = linksOf();
    const [one, other] = [aPart(900_000, 5), aPart(800_000, 6)];
    await fast.put(address, { taskId, index: 0 }, one);
    deepEqual(await fast.get(address, one.name), one.part);
    equal(node.asked.includes("put") || node.asked.includes("get"), false);
    await server.stop();
    await fast.put(address, { taskId, index: 0 }, other);
    deepEqual(node.parts.get(other.name), other.part);
    ok(node.asked.includes("put"));
  });

  it("follows a log across cuts and over a gap, until it has ended", async () => {
    node.log.bytes = patterned(3_000);
    node.log.gap = [2_000, 2_500];
    node.cuts.push(1_000);
    async function* growing(): AsyncGenerator<LogPiece> {
      for await (const piece of links.logs(address, {
        taskId,
        index: 0,
        rank: 0,
        offset: 10,
        follow: true,
      })) {
        if (piece.offset + piece.bytes.length === 3_000)
          Object.assign(node.log, { bytes: patterned(5_000), isEnded: true });
        yield piece;
      }
    }
    const log = await read(growing());
    deepEqual(log, [
      { offset: 10, bytes: patterned(5_000).subarray(10, 2_000) },
      { offset: 2_500, bytes: patterned(5_000).subarray(2_500) },
    ]);
  });

  it("throws what the node says, and gives up on a part that it lacks", async () => {
    await rejects(links.ask(address, "stop", { taskId, index: 0 }), { code: "WRONG_STATE" });
    await rejects(links.get(address, taskId), { code: "BLOB_NOT_FOUND" });
  });

  it("stops even if a part of libp2p waits for something that never comes", async () => {
    const stuck: TransportFactory = (components) =>
      Object.assign(tcp()(components), { start: () => undefined, stop: () => new Promise(() => undefined) });
    const directory = directoryOf(node.multiaddrs);
    const doomed = createLinks({ network, key: consumer, directory, transports: [stuck] });
    await rejects(doomed.get(address, taskId), { code: "BLOB_NOT_FOUND" });
    const ended = doomed.stop().then(() => "stopped");
    equal(await Promise.race([ended, sleep(60_000, "still waits", { ref: false })]), "stopped");
  });

  it("does not count the time before the dial against the node", async (t) => {
    const expiry = new DOMException("too late", "TimeoutError");
    const timeout = t.mock.method(AbortSignal, "timeout", () => AbortSignal.abort(expiry));
    const directory = directoryOf(node.multiaddrs);
    // Every limit that began before the address is known has run out.
    const lookUp = async (of: Address) => {
      timeout.mock.restore();
      return directory.find(of);
    };
    const slow = linksOf({ directory: { ...directory, lookUp } });
    await rejects(slow.ask(address, "stop", { taskId, index: 0 }), { code: "WRONG_STATE" });
  });

  it("does not count loading libp2p against a request's deadline, but heeds a cancellation meanwhile", async (t) => {
    t.mock.method(AbortSignal, "timeout", () => new AbortController().signal);
    const abortedWhileLoading = (reason: Error) => {
      const caller = new AbortController();
      const slow: TransportFactory = (components) => {
        caller.abort(reason);
        return tcp()(components);
      };
      const directory = directoryOf(node.multiaddrs);
      const loading = createLinks({ network, key: consumer, directory, transports: [slow] });
      opened.push(loading);
      return loading.ask(address, "stop", { taskId, index: 0 }, caller.signal);
    };
    await rejects(abortedWhileLoading(new DOMException("too late", "TimeoutError")), { code: "WRONG_STATE" });
    await rejects(abortedWhileLoading(new Error("cancelled")), { message: "cancelled" });
  });

  it("asks for offers without a key, and for nothing else", async () => {
    const visitor = linksOf({ key: undefined });
    node.answers.offer = async () => ({ workers: 1, ratePerHour: 5n, hasImage: true });
    const envelope = envelopeOf(aSpec());
    equal(((await visitor.ask(address, "offer", { envelope })) as { ratePerHour: bigint }).ratePerHour, 5n);
    await rejects(visitor.ask(address, "status", { taskId, index: 0 }), { code: "NOT_ALLOWED" });
  });

  it("hears which nodes are alive, and how many GPUs they have free", async () => {
    equal(links.presence().size, 0);
    for (let seq = 0; links.presence().size === 0; seq++) {
      ok(seq < 1_000, "no heartbeat arrived");
      await node.sendHeartbeat(seq);
      await sleep(100);
    }
    equal(links.presence().get(address)?.heartbeat.freeGpus, 3);
  });

  it("turns a deadline into an error that says so, and remembers the node", async (t) => {
    const deadline = new AbortController();
    const silent = createServer((socket) => {
      t.after(() => socket.destroy());
      deadline.abort(new DOMException("The time is over.", "TimeoutError"));
    }).listen(0, "127.0.0.1");
    t.after(() => silent.close());
    await once(silent, "listening");
    const { port } = silent.address() as AddressInfo;
    const directory = directoryOf([`/ip4/127.0.0.1/tcp/${port}`]);
    const waiting = linksOf({ directory });
    const late = waiting.ask(address, "status", { taskId, index: 0 }, deadline.signal);
    await rejects(late, { code: "PEER_UNREACHABLE" });
    equal(waiting.isSilent(address), true);
  });

  it("remembers a node that cannot be reached", async () => {
    const dead = newSpendingKey();
    const { address: gone } = dead.account;
    const directory = directoryOf(["/ip4/127.0.0.1/tcp/0"], dead);
    const lonely = linksOf({ directory });
    equal(lonely.isSilent(gone), false);
    await rejects(lonely.ask(gone, "status", { taskId, index: 0 }), { code: "PEER_UNREACHABLE" });
    equal(lonely.isSilent(gone), true);
    await rejects(lonely.ask(address, "status", { taskId, index: 0 }), /is not registered/);
  });
});
