import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Digest, MAX_PART_BYTES, openBundle, TaskKey } from "@dekuper/protocol";
import { storeResultBundle } from "../../src/result/delivery.ts";
import { outcomeOf } from "../../src/result/statement.ts";
import { aRun, bytes32 } from "../journal/builders.ts";

const key = new TaskKey(new Uint8Array(32).fill(7), bytes32(0x5a));

describe("a delivery", () => {
  it("names output and log of each worker, and leaves out what there is not", async () => {
    const stored = new Map<Digest, Uint8Array>();
    const log = Buffer.alloc(MAX_PART_BYTES + 1, "a line\n");
    const results = [
      { tree: { root: bytes32(1), size: 100 }, log: [log.subarray(0, 5_000_000), log.subarray(5_000_000)] },
      { tree: null, log: [] },
    ];
    const { digest, size } = await storeResultBundle(
      key,
      2,
      async (rank) => results[rank] ?? assert.fail(),
      async (name, bytes) => void stored.set(name, bytes),
    );
    const { workers } = await openBundle(key, stored.get(digest) ?? assert.fail());
    const logs = [...stored.keys()].slice(0, -1);
    assert.deepEqual(workers, [{ tree: bytes32(1), log: logs }, {}]);
    const parts = await Promise.all(logs.map((name) => key.open(stored.get(name) ?? assert.fail())));
    assert.ok(Buffer.concat(parts).equals(log));
    assert.equal(size, 100 + [...stored.values()].reduce((sum, { length }) => sum + length, 0));
  });
});

describe("the outcome of a run", () => {
  it("is why it was stopped, or else how its commands ended", () => {
    assert.equal(outcomeOf(aRun, undefined), "Success");
    assert.equal(outcomeOf({ ...aRun, exitCode: 1 }, undefined), "NonZeroExit");
    assert.equal(outcomeOf({ ...aRun, exitCode: 137, outOfMemory: true }, undefined), "OutOfMemory");
    assert.equal(outcomeOf({ ...aRun, exitCode: 143, timeLimit: true }, undefined), "TimeLimit");
    assert.equal(outcomeOf({ ...aRun, exitCode: 143 }, "consumer"), "Stopped");
    assert.equal(outcomeOf({ ...aRun, exitCode: 143 }, "money"), "OutOfMoney");
  });
});
