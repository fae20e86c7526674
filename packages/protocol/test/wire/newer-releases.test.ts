/** What this release reads of newer ones that have the same protocol number. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { bytesToHex } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import {
  canonicalJson,
  compressedPublicKey,
  decodeAnswer,
  decodeHeartbeat,
  decodeNodeOffer,
  decodeRequest,
  decodeSpec,
  digestOf,
  HeartbeatBook,
  PROTOCOL,
  resultDigest,
  resultSigner,
  resultTypedData,
  saltedDigest,
  sessionFrame,
  specDigest,
  WorkerSession,
} from "../../src/index.ts";
import { deployment, spec } from "../builders.ts";

const account = privateKeyToAccount(`0x${"42".repeat(32)}`);
const digest = `0x${"12".repeat(32)}` as const;
const lease = { taskId: digest, index: 0 };
const bundle = { digest, size: 1, takenAt: 2 };
const running = { phase: "running" as const, attempt: 1, workers: ["running" as const] };
const heartbeat = {
  ...{ version: 1 as const, protocol: PROTOCOL, node: account.address, instanceId: "ab".repeat(16) },
  ...{ seq: 5, issuedAt: 1_000, freeGpus: 8, leases: 0 },
};
const status = (answer: object) => decodeAnswer("status", canonicalJson({ answer, trace: "a" }));

describe("a message of a newer release", () => {
  it("is read without the fields that are unknown, at every depth", () => {
    assert.deepEqual(status({ ...running, more: 1, output: { ...bundle, more: 1 } }), {
      ...running,
      output: bundle,
    });
    assert.deepEqual(decodeRequest("status", canonicalJson({ ...lease, more: [1] })), lease);
    assert.deepEqual(decodeHeartbeat(canonicalJson({ ...heartbeat, more: 1 })), heartbeat);
  });

  it("has `unknown` for a new phase or a new state of a worker", () => {
    const read = status({ ...running, phase: "moving", workers: ["running", "paused"] });
    assert.deepEqual([read.phase, read.workers], ["unknown", ["running", "unknown"]]);
  });

  it("keeps a statement as it was signed, with a new outcome and a new field", async () => {
    const statement = {
      ...{ ...lease, outcome: "Moved", exitCode: 0, startedAt: 1, endedAt: 2, joules: 7 },
      ...{ image: digest, spec: digest, inputs: digest, delivery: digest },
    };
    const signature = await account.signTypedData(resultTypedData(deployment, statement) as never);
    const { result } = status({ ...running, result: { statement, signature, deliveryBytes: 1 } });
    assert.ok(result);
    assert.equal(resultDigest(result.statement), digestOf(canonicalJson(statement)));
    assert.equal(await resultSigner(deployment, result.statement, signature), account.address);
  });

  it("checks a spec's digest on the bytes that arrived", () => {
    const bytes = canonicalJson({ ...spec, more: 1, resources: { ...spec.resources, fabric: "rdma" } });
    const ordered = saltedDigest(spec.salt, bytes);
    assert.equal(specDigest(decodeSpec(bytes, ordered)), ordered);
    assert.throws(() => decodeSpec(bytes, specDigest(spec)), { code: "BLOB_CORRUPT" });
  });

  it("is an error of the node's, and no silence, if its error code is new", () => {
    const failure = canonicalJson({ failure: { code: "MOVING", message: "The run moves.", more: 1 } });
    assert.throws(() => decodeAnswer("status", failure), {
      code: "VERSION_UNSUPPORTED",
      message: "The node says: The run moves.",
      details: { from: "node", upgrade: "this" },
    });
  });

  it("is declined if its task has an unknown need, even if the rest cannot be read", () => {
    const request = canonicalJson({ envelope: { needs: ["photonics"], resources: "many" } });
    for (const kind of ["offer", "prepare"] as const)
      assert.throws(() => decodeRequest(kind, request), {
        code: "VERSION_UNSUPPORTED",
        message: "The provider must upgrade: its node does not support photonics.",
      });
  });

  it("costs a registered node nothing in gossip if it is a heartbeat of a later version", () => {
    const entry = { node: account.address, publicKey: account.publicKey, multiaddrs: [] };
    const judge = (entries: (typeof entry)[], message: object) =>
      new HeartbeatBook({ find: () => entries[0], all: () => entries }).judge(
        canonicalJson(message),
        compressedPublicKey(account.publicKey),
        true,
        1_000,
      );
    assert.deepEqual(judge([entry], { version: 2 }), { kind: "ignored", reason: "newer-version" });
    assert.equal(judge([], { version: 2 }).kind, "rejected");
    assert.equal(judge([entry], { version: 1 }).kind, "rejected");
  });

  it("leaves a node in the market if its offer has unknown values, which promise nothing", () => {
    const offer = { name: "n", addresses: [], machines: [], rates: { gpuHour: "1", vCpuHour: "1" } };
    const read = decodeNodeOffer(
      bytesToHex(canonicalJson({ ...offer, isolation: "vault", network: ["pypi", { port: 22 }] })),
    );
    assert.deepEqual([read?.isolation, read?.network], ["container", ["pypi"]]);
  });

  it("does not print a session's unknown stream", async () => {
    const text = (words: string) => new TextEncoder().encode(words);
    let rest = Buffer.concat([
      sessionFrame(9, text("new")),
      sessionFrame(1, text("out")),
      sessionFrame(3, text('{"exitCode":0}')),
    ]);
    const session = new WorkerSession({
      write: async () => undefined,
      abort: () => undefined,
      async *bytes(length) {
        const bytes = Uint8Array.from(rest.subarray(0, length));
        rest = rest.subarray(length);
        yield bytes;
      },
    });
    const pieces = [];
    for await (const piece of session.pieces()) pieces.push(piece);
    assert.deepEqual(pieces, [{ stream: "stdout", bytes: text("out") }, { exitCode: 0 }]);
  });
});
