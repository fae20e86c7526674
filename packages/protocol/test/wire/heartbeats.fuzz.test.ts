import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { Address } from "viem";
import type { PeerDirectory } from "../../src/wire/directory.ts";
import {
  decodeHeartbeat,
  encodeHeartbeat,
  MAX_HEARTBEAT_BYTES,
  MAX_HEARTBEAT_SKEW_MS,
} from "../../src/wire/heartbeat.ts";
import { HeartbeatBook, MIN_HEARTBEAT_GAP_MS } from "../../src/wire/heartbeat-book.ts";
import { fuzz, property } from "../fuzz.ts";
import { byteEdits, editBytes, editJson, jsonEdits } from "../mutations.ts";

const START_MS = 1_700_000_000_000;
const NODE: Address = `0x${"11".repeat(20)}`;
const STRANGER: Address = `0x${"22".repeat(20)}`;
const directory: PeerDirectory = {
  find: (node) => (node === NODE ? { node, publicKey: "0x", multiaddrs: [] } : undefined),
  all: () => [],
};
const sender = fc.constantFrom(NODE, NODE, NODE, STRANGER);
const heartbeats = fc
  .record({
    version: fc.constant(1),
    node: sender,
    instanceId: fc.constantFrom("a".repeat(32), "b".repeat(32)),
    seq: fc.nat(5),
    issuedAt: fc.integer({ min: -35, max: 35 }).map((seconds) => START_MS + 1000 * seconds),
    freeGpus: fc.nat(8),
    leases: fc.nat(8),
    health: fc.constantFrom(undefined, "draining", "asleep"),
    intervalMs: fc.option(fc.maxSafeNat(), { nil: undefined }),
  })
  .chain((json) => jsonEdits.map((edits) => editJson(json, edits)));

fuzz("heartbeats", {
  "are dropped, or survive a round trip": property({
    inputs: fc.tuple(heartbeats, byteEdits),
    runs: 300,
    reaches: ["read", "dropped"],
    check([original, edits]) {
      const bytes = editBytes(original, edits);
      const heartbeat = decodeHeartbeat(bytes);
      if (heartbeat === undefined) return "dropped";
      assert.ok(bytes.length <= MAX_HEARTBEAT_BYTES);
      assert.deepEqual(decodeHeartbeat(encodeHeartbeat(heartbeat)), heartbeat);
      return "read";
    },
  }),
  "count only if they are fresh and from their registered signer, and then expire": property({
    inputs: fc.array(
      fc.tuple(heartbeats, fc.oneof(sender, sender, sender, fc.uint8Array()), fc.boolean(), fc.nat(1000)),
    ),
    runs: 100,
    reaches: ["online", "offline"],
    check(messages) {
      const book = new HeartbeatBook(directory);
      let now = START_MS;
      for (const [bytes, signer, isDirect, delayMs] of messages) {
        now += delayMs;
        const before = book.last(NODE);
        const verdict = book.judge(bytes, signer, isDirect, now);
        if (verdict.kind !== "accepted") {
          assert.equal(book.last(NODE), before);
          continue;
        }
        assert.deepEqual([signer, verdict.heartbeat.node], [NODE, NODE]);
        assert.ok(Math.abs(verdict.heartbeat.issuedAt - now) <= MAX_HEARTBEAT_SKEW_MS);
        assert.ok(now - (before?.receivedAt ?? 0) >= MIN_HEARTBEAT_GAP_MS);
        assert.equal(book.judge(bytes, signer, isDirect, now + 1000).kind, "ignored", "a replay");
      }
      assert.equal(book.last(STRANGER), undefined);
      assert.equal(book.present(now + 21 * 60_000).size, 0);
      return book.present(now).has(NODE) ? "online" : "offline";
    },
  }),
});
