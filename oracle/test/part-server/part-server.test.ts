import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readdir } from "node:fs/promises";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { after, describe, it } from "node:test";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { openPartLine } from "@dekuper/client/node";
import { type AnswerOf, MAX_SEALED_BYTES } from "@dekuper/protocol";
import { type Address, getAddress, type Hex } from "viem";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { type PartServer, startPartServer } from "../../src/part-server/server.ts";
import type { ReadPolicy } from "../../src/peer/peer.ts";
import { createBlobStore } from "../../src/store/blob-store.ts";
import { closeAfter, type Ends } from "../close-after.ts";
import { aPart, type TestPart, taskIdOf } from "../peer/network.ts";

const owner = getAddress(`0x${"11".repeat(20)}`);
const other = getAddress(`0x${"22".repeat(20)}`);
const poor = getAddress(`0x${"33".repeat(20)}`);
const lease = { taskId: taskIdOf(1), index: 0 };
const { signal } = new AbortController();
const silent = () => undefined;
const log = { debug: silent, info: silent, warn: silent };
/** Every consumer has money, and nothing to read. */
const policy: ReadPolicy = {
  ...{ consumerOf: silent, readerOf: silent, onPart: silent },
  ...{ isOutput: () => false, isCustomer: async () => true },
};

const counts: Record<string, number> = {};
const count = (event: string, by = 1) => {
  counts[event] = (counts[event] ?? 0) + by;
};
const servers: PartServer[] = [];
after(() => Promise.all(servers.map((server) => server.stop())));

async function aServer(t: Ends, change: Partial<ReadPolicy>, port = 0) {
  const quotas = { minFreeBytes: 0, ownerParts: 4 };
  const store = closeAfter(t, await createBlobStore({ dir: scratchFolder(), quotas }));
  const options = { host: "127.0.0.1", port, store, count, log, policy: { ...policy, ...change } };
  const server = await startPartServer(options);
  servers.push(server);
  return { store, server };
}

describe("the part server", async () => {
  const given: { taskId: Hex; name: Hex; consumer: Address | undefined }[] = [];
  const readers = new Map<Hex, Address>();
  /** Parts of outputs, with the root of their tree. */
  const outputs = new Map<Hex, Hex>();
  const { store, server } = await aServer(
    { after },
    {
      isOutput: (tree, name) => outputs.get(name) === tree,
      readerOf: (name) => readers.get(name),
      isCustomer: async (consumer) => consumer !== poor,
      onPart: ({ taskId }, name, consumer) => given.push({ taskId, name, consumer }),
    },
  );

  const lineOf = async (consumer: Address, change: Partial<AnswerOf<"parts">> = {}) =>
    openPartLine("127.0.0.1", { ...(await server.access(consumer)), ...change });
  const put = async (consumer: Address, { name, bytes }: TestPart, read = async () => bytes) => {
    const line = await lineOf(consumer);
    try {
      await line.put({ ...lease, digest: name, size: bytes.length }, read, signal, silent);
    } finally {
      line.close();
    }
  };

  it("takes a part once, whole and for its lease, and gives it to its reader alone", async () => {
    const part = aPart(randomBytes(MAX_SEALED_BYTES));
    await put(owner, part);
    await put(owner, part, () => assert.fail("the bytes were read again"));
    const entry = { taskId: lease.taskId, name: part.name, consumer: owner };
    assert.deepEqual(given, [entry, entry]);
    readers.set(part.name, owner);
    const [line, stranger] = [await lineOf(owner), await lineOf(other)];
    const memory = () => new Uint8Array(new SharedArrayBuffer(MAX_SEALED_BYTES));
    for (const into of [undefined, memory()]) {
      assert.deepEqual(Buffer.from(await line.get(part.name, signal, into)), part.bytes);
      await assert.rejects(stranger.get(part.name, signal, into), { code: "BLOB_NOT_FOUND" });
    }
    const aborted = AbortSignal.abort(new Error("given up"));
    await assert.rejects(line.get(part.name, aborted, memory()), /given up/);
    assert.equal(counts.blob_bytes_in, part.bytes.length);
    for (const one of [line, stranger]) one.close();
  });

  it("gives another node the parts of one output, and nothing else", async (t) => {
    const [root, content, secret] = [aPart("root"), aPart(randomBytes(2 ** 20)), aPart("sealed spec")];
    for (const { name, bytes } of [root, content, secret]) {
      await store.put(name, bytes);
      readers.set(name, owner);
    }
    for (const { name } of [root, content]) outputs.set(name, root.name);
    await assert.rejects(server.access(other, root.name), { code: "BLOB_NOT_FOUND" });
    const ticket = await server.access(owner, root.name);

    const taken: Hex[] = [];
    const { store: taker, server: newNode } = await aServer(t, { onPart: (_, name) => taken.push(name) });
    const way = async () => ({ ...ticket, host: "127.0.0.1" });
    await newNode.copy(owner, lease, [root.name, content.name], way);
    assert.deepEqual(taken, [root.name, content.name]);
    assert.deepEqual(Buffer.from(await taker.read(content.name)), content.bytes);
    await newNode.copy(owner, lease, [content.name], () => assert.fail("the part is here already"));
    await assert.rejects(newNode.copy(owner, lease, [secret.name], way), { code: "BLOB_NOT_FOUND" });
    const line = await openPartLine("127.0.0.1", ticket);
    const request = { ...lease, digest: secret.name, size: secret.bytes.length };
    await assert.rejects(line.put(request, async () => secret.bytes, signal, silent));
    line.close();
  });

  it("refuses bytes with another name, and what the store has no room for, and keeps nothing of it", async () => {
    await assert.rejects(put(owner, { name: aPart("one").name, bytes: Buffer.from("two") }), {
      code: "BLOB_CORRUPT",
    });
    for (const text of ["a", "b", "c", "d"]) await put(other, aPart(text));
    await assert.rejects(put(other, aPart("e")), { code: "BLOB_QUOTA" });
    assert.deepEqual(await readdir(store.inbox), []);
  });

  it("accepts no connection with another key or under another name", async () => {
    await assert.rejects(lineOf(owner, { key: `0x${"00".repeat(32)}` }), { code: "PEER_UNREACHABLE" });
    await assert.rejects(lineOf(owner, { identity: other }), { code: "PEER_UNREACHABLE" });
    await assert.rejects(server.access(poor), { code: "INSUFFICIENT_FUNDS" });
  });

  it("is not replaced by another server, whatever certificate that has", async () => {
    const options = [
      "-newkey",
      "ec",
      "-pkeyopt",
      "ec_paramgen_curve:prime256v1",
      "-nodes",
      "-subj",
      "/CN=a.example",
    ];
    const pem = execFileSync("openssl", ["req", "-x509", ...options, "-keyout", "-", "-out", "-"], {
      encoding: "utf8",
      stdio: "pipe",
    });
    const trusted = getCACertificates();
    setDefaultCACertificates([pem]);
    const impostor = createServer({ key: pem, cert: pem }, (_, response) => response.end());
    await once(impostor.listen(0, "127.0.0.1"), "listening");
    const { port } = impostor.address() as AddressInfo;
    await assert.rejects(lineOf(owner, { port }), { code: "PEER_UNREACHABLE" });
    setDefaultCACertificates(trusted);
    impostor.close();
  });

  it("names the port that is in use", async (t) => {
    await assert.rejects(aServer(t, {}, server.port), { code: "PORT_TAKEN", message: /partsPort/ });
  });
});
