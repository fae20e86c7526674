import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { privateKeyToAccount } from "viem/accounts";
import {
  type Address,
  canonicalJson,
  compressedPublicKey,
  decodeHeartbeat,
  encodeHeartbeat,
  type Heartbeat,
  HeartbeatBook,
  heartbeatProblem,
  heartbeatTopic,
  PRESENCE_TIMEOUT_MS,
  PROTOCOL,
} from "../../src/index.ts";
import { deployment } from "../builders.ts";

const { address: node, publicKey } = privateKeyToAccount(`0x${"42".repeat(32)}`);
const issuedAt = 1_700_000_000_000;
const heartbeat: Heartbeat = {
  version: 1,
  protocol: PROTOCOL,
  node,
  instanceId: "ab".repeat(16),
  seq: 5,
  issuedAt,
  freeGpus: 8,
  leases: 0,
};

describe("a heartbeat", () => {
  it("is read back", () => assert.deepEqual(decodeHeartbeat(encodeHeartbeat(heartbeat)), heartbeat));

  it("carries health, and accepts a state that a newer release adds", () => {
    const draining = { ...heartbeat, health: "draining" } as const;
    assert.deepEqual(decodeHeartbeat(encodeHeartbeat(draining)), draining);
    const newer = encodeHeartbeat({ ...heartbeat, health: "asleep" as never });
    assert.equal(decodeHeartbeat(newer)?.health, "unknown");
  });

  it("has one topic and one format for all protocol numbers", () => {
    assert.match(heartbeatTopic(deployment), /\/heartbeat\/2$/);
    const { protocol: _, ...unnumbered } = heartbeat;
    assert.deepEqual(decodeHeartbeat(canonicalJson(unnumbered)), { ...heartbeat, protocol: 2 });
    const later = { ...heartbeat, protocol: PROTOCOL + 1 };
    assert.deepEqual(decodeHeartbeat(encodeHeartbeat(later)), later);
  });

  it("is refused when it is too large, no JSON, or has a wrong field", () => {
    const wrong = encodeHeartbeat({ ...heartbeat, seq: -1 });
    for (const bytes of [new Uint8Array(2000), Uint8Array.of(255), wrong])
      assert.equal(decodeHeartbeat(bytes), undefined);
  });

  it("counts once, from its own node, in time", () => {
    const problem = (change: Partial<Heartbeat>, by: object = {}) =>
      heartbeatProblem({ ...heartbeat, ...change }, { nowMs: issuedAt, sender: node, ...by });
    assert.equal(problem({}), undefined);
    assert.equal(problem({}, { sender: deployment.token }), "other-sender");
    assert.equal(problem({ issuedAt: issuedAt - 31_000 }), "skew");
    assert.equal(problem({}, { last: heartbeat }), "old-seq");
    assert.equal(problem({ seq: 6 }, { last: heartbeat }), undefined);
    assert.equal(problem({ instanceId: "cd".repeat(16), seq: 0 }, { last: heartbeat }), "old-seq");
  });
});

describe("a book of heartbeats", () => {
  const key = compressedPublicKey(publicKey);
  const bookOf = (...nodes: readonly Address[]) => {
    const entries = nodes.map((each) => ({ node: each, publicKey, multiaddrs: [] }));
    return new HeartbeatBook({
      find: (each) => entries.find((entry) => entry.node === each),
      all: () => entries,
    });
  };
  const judge = (book: HeartbeatBook, change: Partial<Heartbeat> = {}, isDirect = true, now = issuedAt) =>
    book.judge(encodeHeartbeat({ ...heartbeat, ...change }), key, isDirect, now).kind;

  it("knows who was heard lately, and forgets the others", () => {
    const book = bookOf(node);
    assert.equal(judge(book), "accepted");
    assert.deepEqual([...book.present(issuedAt).keys()], [node]);
    assert.equal(book.present(issuedAt + PRESENCE_TIMEOUT_MS + 1).size, 0);
  });

  it("blames the node itself if it is not registered, and not a neighbour that passes it on", () => {
    assert.equal(judge(bookOf()), "rejected");
    assert.equal(judge(bookOf(), {}, false), "ignored");
  });

  it("drops a flood", () => {
    const book = bookOf(node);
    judge(book);
    assert.equal(judge(book, { seq: 6 }, true, issuedAt + 10), "ignored");
    assert.equal(judge(book, { seq: 7 }, true, issuedAt + 300), "accepted");
  });
});
