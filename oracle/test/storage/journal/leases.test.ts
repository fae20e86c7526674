import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { LeaseJournal } from "../../../src/storage/journal/leases.ts";
import { address, aLease, aResult, aRun, bytes32 } from "./builders.ts";
import { openDatabase, reopenAfterCrash } from "./crash.ts";

const SECRET = new Uint8Array(32).fill(7);
const LEASE = { taskId: bytes32(2), index: 0 };
const KEY = { seed: bytes32(0x5e), salt: bytes32(0x5a), spec: bytes32(0x5c) };

function open(t: TestContext) {
  const { db, dir } = openDatabase(t);
  const clock = { now: 1_000 };
  const journal = new LeaseJournal(db, SECRET, () => clock.now);
  const afterCrash = () => new LeaseJournal(reopenAfterCrash(t, dir).db, SECRET, () => clock.now);
  journal.prepare(aLease());
  return { journal, clock, dir, afterCrash };
}

const aBundle = (fill: number) => ({
  digest: bytes32(fill),
  size: 9,
  takenAt: 1,
  trees: [{ root: bytes32(fill + 0x10), size: 8 }],
});

describe("the journal of leases", () => {
  it("counts a result as unfetched until it is downloaded or expires", (t) => {
    const { journal, clock } = open(t);
    assert.equal(journal.unfetchedResults().count, 0);
    journal.recordResult(LEASE, aResult());
    assert.equal(journal.unfetchedResults().count, 1);
    journal.close(LEASE);
    const until = 1 + 30 * 86_400;
    clock.now = until * 1000 + 1;
    assert.equal(journal.unfetchedResults().count, 0);
    clock.now--;
    assert.deepEqual(journal.unfetchedResults(), { count: 1, until });
    journal.recordResultSaved(LEASE);
    assert.equal(journal.unfetchedResults().count, 0);
  });

  it("has everything on disk when a method returns", (t) => {
    const { journal, afterCrash } = open(t);
    const quote = { ratePerHour: 5n, expiry: 60, nonce: 2n ** 64n };
    journal.recordQuote(LEASE, quote);
    journal.recordOrder(LEASE, 50);
    journal.recordKey(LEASE, KEY);
    journal.recordStart(LEASE, 55);
    journal.recordRun(LEASE, aRun);
    journal.recordResult(LEASE, aResult());
    const record = afterCrash().find(LEASE);
    const { quote: found, key, hiredAt, startedAt, run, result } = record ?? {};
    assert.deepEqual({ quote: found, key }, { quote, key: KEY });
    assert.deepEqual(
      { hiredAt, startedAt, run, result },
      { hiredAt: 50, startedAt: 55, run: aRun, result: aResult() },
    );
    assert.deepEqual([...(record?.steps ?? [])], ["hired", "started"]);
  });

  it("keeps the first order, key, cause, run and result, whatever is recorded later", (t) => {
    const { journal } = open(t);
    journal.prepare({ ...aLease(), consumer: address(9) });
    for (const seed of [KEY.seed, bytes32(1)]) journal.recordKey(LEASE, { ...KEY, seed });
    for (const cause of ["consumer", "time"] as const) journal.recordStop(LEASE, cause);
    for (const delivery of [bytes32(7), bytes32(8)]) journal.recordResult(LEASE, aResult(delivery));
    const { consumer, key, stopCause, result } = journal.find(LEASE) ?? {};
    assert.deepEqual([consumer, key, stopCause], [address(3), KEY, "consumer"]);
    assert.equal(result?.statement.delivery, bytes32(7));
  });

  it("remembers the lowest rate that was signed, and the latest expiry", (t) => {
    const { journal } = open(t);
    journal.recordQuote(LEASE, { ratePerHour: 5n, expiry: 90, nonce: 1n });
    journal.recordQuote(LEASE, { ratePerHour: 7n, expiry: 60, nonce: 2n });
    assert.deepEqual(journal.find(LEASE)?.quote, { ratePerHour: 5n, expiry: 90, nonce: 2n });
  });

  it("shows a task's key to nobody who reads the file, and forgets it once the lease is over", (t) => {
    const { journal, dir } = open(t);
    journal.recordKey(LEASE, KEY);
    const files = ["oracle.sqlite", "oracle.sqlite-wal"].map((name) =>
      readFileSync(join(dir, name), "latin1"),
    );
    assert.ok(files.every((text) => !text.includes(KEY.seed.slice(2))));
    journal.close(LEASE);
    assert.equal(journal.find(LEASE)?.key, undefined);
    assert.deepEqual(journal.live(), []);
  });

  it("counts attempts, each of which goes on from the newest checkpoint", (t) => {
    const { journal } = open(t);
    const bundle = aBundle(1);
    journal.recordStart(LEASE, 55);
    journal.recordSnapshot(LEASE, { kind: "preferred", takenAt: 1, checkpoint: bundle });
    journal.recordRestart(LEASE, 199, "command-failed");
    const { steps, startedAt, attempt, strikes, resume } = journal.find(LEASE) ?? {};
    assert.equal(steps?.has("started"), false);
    assert.deepEqual([startedAt, attempt, strikes, resume], [55, 2, 0, bytes32(1)]);
  });

  it("counts a strike for an attempt that made no new checkpoint, or whose command failed soon", (t) => {
    const { journal } = open(t);
    const bundle = aBundle(1);
    const attempts = [
      [59, "command-failed", 1],
      [60, "command-failed", 2],
      [999, "command-failed", 2],
      [5, "worker-lost", 3],
      [5, "worker-back", 3],
      [5, "worker-lost", 3],
    ] as const;
    const strikes = attempts.map(([seconds, cause, saved], index) => {
      journal.recordStart(LEASE, index * 1_000);
      journal.recordSnapshot(LEASE, {
        kind: "preferred",
        takenAt: 1,
        checkpoint: { ...bundle, digest: bytes32(saved) },
      });
      journal.recordRestart(LEASE, index * 1_000 + seconds, cause);
      return journal.find(LEASE)?.strikes;
    });
    assert.deepEqual(strikes, [1, 0, 1, 0, 0, 1]);
  });
});

describe("the end of a run in the journal", () => {
  it("has the checkpoint before the last", (t) => {
    const { journal } = open(t);
    for (const fill of [1, 2, 3])
      journal.recordSnapshot(LEASE, { kind: "preferred", takenAt: 1, checkpoint: aBundle(fill) });
    journal.close(LEASE);
    assert.deepEqual(journal.find(LEASE)?.previousCheckpoint, aBundle(2));
  });

  it("has the last snapshot of the previous save, whatever a log or a failing restart has written since", (t) => {
    const { journal } = open(t);
    const previousAfter = (fill: number, savedAtMs: number, hasStepped = false) => {
      journal.recordSnapshot(
        LEASE,
        { kind: "preferred", takenAt: fill, output: aBundle(fill), savedAtMs },
        hasStepped,
      );
      return journal.find(LEASE)?.previous?.takenAt;
    };
    assert.deepEqual(
      [1, 1, 3, 3].map((savedAtMs, at) => previousAfter(at + 1, savedAtMs)),
      [0, 0, 2, 2],
    );
    journal.recordRestart(LEASE, 5, "command-failed");
    assert.deepEqual([previousAfter(6, 6), previousAfter(7, 7, true)], [2, 6]);
  });

  it("has the consumer's first reason, unless the node had stopped the run before", (t) => {
    for (const [cause, reason] of [
      ["consumer", "idle"],
      ["money", undefined],
    ] as const) {
      const { journal, afterCrash } = open(t);
      journal.recordStop(LEASE, cause);
      journal.recordStop(LEASE, "consumer", { reason: "idle" });
      journal.recordStop(LEASE, "consumer", { reason: "replaced" });
      assert.equal(afterCrash().find(LEASE)?.stopReason?.reason, reason);
    }
  });

  it("is not brought nearer by a lost pod whose command has worked for a while and saved output", (t) => {
    const { journal } = open(t);
    const strikesAfter = (seconds: number, fill: number) => {
      const bundle = aBundle(fill);
      journal.recordStart(LEASE, 100);
      journal.recordSnapshot(LEASE, { kind: "preferred", takenAt: 1, output: bundle });
      journal.recordRestart(LEASE, 100 + seconds, "worker-lost");
      return journal.find(LEASE)?.strikes;
    };
    assert.deepEqual([strikesAfter(5, 0x31), strikesAfter(600, 0x31), strikesAfter(600, 0x32)], [1, 2, 0]);
  });
});
