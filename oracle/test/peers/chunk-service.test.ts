import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readdir } from "node:fs/promises";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { beforeEach, describe, it, type TestContext } from "node:test";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { type AnswerOf, DekuperError, MAX_SEALED_BYTES } from "@dekuper/protocol";
import { type Address, getAddress } from "viem";
import { openChunkConnection } from "../../../packages/client/src/node/chunk-connection.ts";
import { unless } from "../../../test/lib/needs.ts";
import { startChunkServer } from "../../src/peers/chunk-service.ts";
import type { AccessPolicy } from "../../src/peers/peer.ts";
import { readablePinPrefix } from "../../src/storage/chunks/pins.ts";
import type { Ends } from "../close-after.ts";
import { aStore } from "../stores.ts";
import { until } from "../until.ts";
import { aPart, type TestPart, taskIdOf } from "./network.ts";

const owner = getAddress(`0x${"11".repeat(20)}`);
const other = getAddress(`0x${"22".repeat(20)}`);
const poor = getAddress(`0x${"33".repeat(20)}`);
const lease = { taskId: taskIdOf(1), index: 0 };
const { signal } = new AbortController();
const silent = () => undefined;
/** One consumer has no money, and the other one no room. */
const policy: AccessPolicy = {
  consumerOf: silent,
  isCustomer: async (consumer) => consumer !== poor,
  grant: async (consumer, { rank = "all" }, size) => {
    if (consumer === other && size > 0) throw new DekuperError("BLOB_QUOTA", "There is no room.");
    return { pin: `given/${consumer}/${rank}`, bytes: size };
  },
};

async function aServer(t: Ends, port = 0) {
  const store = await aStore(t);
  const counts: Record<string, number> = {};
  const count = (event: string, by = 1) => {
    counts[event] = (counts[event] ?? 0) + by;
  };
  return { store, counts, server: await startChunkServer({ host: "127.0.0.1", port, store, count, policy }) };
}

describe("the part server", () => {
  type Served = Awaited<ReturnType<typeof aServer>>;
  let store: Served["store"];
  let counts: Served["counts"];
  let server: Served["server"];
  beforeEach(async (t) => {
    ({ store, counts, server } = await aServer(t as TestContext));
  });

  const lineOf = async (consumer: Address, change: Partial<AnswerOf<"parts">> = {}) =>
    openChunkConnection("127.0.0.1", { ...(await server.access(consumer)), ...change });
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
    assert.deepEqual([...(await store.partsOf([`given/${owner}/all`])).keys()], [part.name]);
    const [line, stranger] = [await lineOf(owner), await lineOf(other)];
    await assert.rejects(line.get(part.name, signal), { code: "BLOB_NOT_FOUND" }, "a name proves nothing");
    await store.add(`${readablePinPrefix(owner)}tree`, [part.name]);
    const memory = () => new Uint8Array(new SharedArrayBuffer(MAX_SEALED_BYTES));
    for (const into of [undefined, memory()]) {
      assert.deepEqual(Buffer.from(await line.get(part.name, signal, into)), part.bytes);
      await assert.rejects(stranger.get(part.name, signal, into), { code: "BLOB_NOT_FOUND" });
    }
    const aborted = AbortSignal.abort(new Error("given up"));
    await assert.rejects(line.get(part.name, aborted, memory()), /given up/);
    await until(() => counts.blob_bytes_in === part.bytes.length, "the bytes are counted");
    for (const one of [line, stranger]) one.close();
  });

  it("gives another node the parts of one output, and nothing else", async (t) => {
    const [root, content, secret] = [aPart("root"), aPart(randomBytes(2 ** 20)), aPart("sealed spec")];
    for (const { name, bytes } of [root, content])
      await store.put(readablePinPrefix(owner) + root.name, name, bytes);
    await store.put(readablePinPrefix(owner) + secret.name, secret.name, secret.bytes);
    await assert.rejects(server.access(other, root.name), { code: "BLOB_NOT_FOUND" });
    const ticket = await server.access(owner, root.name);

    const { store: taker, server: newNode } = await aServer(t);
    const copy = (parts: TestPart[], change = {}, hostOf = async () => "127.0.0.1") =>
      newNode.copy(
        owner,
        {
          ...lease,
          rank: 1,
          parts: parts.map(({ name }) => name),
          from: { node: other, ...ticket, ...change },
        },
        hostOf,
      );
    const { certificate } = await newNode.access(owner);
    await assert.rejects(copy([root], { certificate }), { code: "PEER_UNREACHABLE" });
    await copy([root, content]);
    assert.deepEqual(
      Buffer.from(await taker.read(content.name, { prefix: `given/${owner}/1` })),
      content.bytes,
    );
    await copy([content], {}, () => assert.fail("the part is here already"));
    await assert.rejects(copy([secret]), { code: "BLOB_NOT_FOUND" });
    const line = await openChunkConnection("127.0.0.1", ticket);
    const request = { ...lease, digest: secret.name, size: secret.bytes.length };
    await assert.rejects(line.put(request, async () => secret.bytes, signal, silent));
    line.close();
  });

  it("says which of many parts it lacks, and adds the others to the upload", async () => {
    const [stored, lacking] = [aPart("stored"), aPart("lacking")];
    await put(owner, stored);
    const request = { ...lease, rank: 2, parts: [lacking.name, stored.name, lacking.name] };
    assert.deepEqual(await server.has(owner, request), { missing: [0, 2] });
    assert.deepEqual([...(await store.partsOf([`given/${owner}/2`])).keys()], [stored.name]);
    await assert.rejects(server.has(poor, request), { code: "INSUFFICIENT_FUNDS" });
  });

  it("gives many parts at once to a few threads, and a cancelled download disturbs no other", async () => {
    const parts = Array.from({ length: 24 }, () => aPart(randomBytes(300_000)));
    for (const { name, bytes } of parts) await store.put(`${readablePinPrefix(owner)}tree`, name, bytes);
    const line = await lineOf(owner);
    const cancel = new AbortController();
    const [cancelled, ...others] = parts.map(({ name }, at) =>
      line.get(
        name,
        at === 0 ? cancel.signal : AbortSignal.any([signal]),
        new Uint8Array(new SharedArrayBuffer(MAX_SEALED_BYTES)),
      ),
    );
    cancel.abort(new Error("cancelled"));
    await assert.rejects(async () => cancelled, /cancelled/);
    const got = await Promise.all(others);
    assert.ok(got.every((bytes, at) => Buffer.from(bytes).equals(parts[at + 1]?.bytes ?? Buffer.of())));
    line.close();
  });

  it("refuses bytes with another name, and what the store has no room for, and keeps nothing of it", async () => {
    await assert.rejects(put(owner, { name: aPart("one").name, bytes: Buffer.from("two") }), {
      code: "BLOB_CORRUPT",
    });
    await assert.rejects(put(other, aPart(randomBytes(MAX_SEALED_BYTES))), { code: "BLOB_QUOTA" });
    assert.deepEqual(await readdir(store.inbox), []);
  });

  it("accepts no connection with another key or under another name", async () => {
    await assert.rejects(lineOf(owner, { key: `0x${"00".repeat(32)}` }), { code: "PEER_UNREACHABLE" });
    await assert.rejects(lineOf(owner, { identity: other }), { code: "PEER_UNREACHABLE" });
    await assert.rejects(server.access(poor), { code: "INSUFFICIENT_FUNDS" });
  });

  it("is not replaced by another server, whatever certificate that has", {
    skip: unless("program:openssl"),
  }, async (t) => {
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
    t.after(() => setDefaultCACertificates(trusted));
    const impostor = createServer({ key: pem, cert: pem }, (_, response) => response.end());
    t.after(() => impostor.close().closeAllConnections());
    await once(impostor.listen(0, "127.0.0.1"), "listening");
    const { port } = impostor.address() as AddressInfo;
    await assert.rejects(lineOf(owner, { port }), { code: "PEER_UNREACHABLE" });
  });

  it("names the port that is in use", async (t) => {
    await assert.rejects(aServer(t, server.port), { code: "PORT_TAKEN", message: /partsPort/ });
  });
});
