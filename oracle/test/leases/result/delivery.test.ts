import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  type Digest,
  deliveryProofOf,
  filesRoot,
  MAX_PART_BYTES,
  manifestRoot,
  openBundle,
  provenRoot,
  TaskKey,
} from "@dekuper/protocol";
import { storeResultBundle } from "../../../src/leases/result/delivery.ts";
import { outcomeOf } from "../../../src/leases/result/statement.ts";
import { aRun, bytes32 } from "../../storage/journal/builders.ts";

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

  it("commits to its workers' manifests, unless a tree has none", async () => {
    const share = { site: 1, providers: 2 };
    const deliver = async (manifest?: object) => {
      const root = await key.seal(
        Buffer.from(JSON.stringify({ version: 1, index: [bytes32(1)], files: 0, size: 0, manifest })),
      );
      const stored: Uint8Array[] = [];
      const { digest } = await storeResultBundle(
        key,
        2,
        async (rank) => ({ tree: rank === 0 ? { root: root.name, size: 1 } : null, log: [] }),
        async (_, bytes) => void stored.push(bytes),
        { share, read: async () => root.bytes },
      );
      const [bundle = assert.fail()] = stored;
      return (await openBundle(key, bundle)).share && provenRoot(digest, deliveryProofOf(bundle));
    };
    assert.equal(
      await deliver({ root: bytes32(2), seed: bytes32(3), digests: [] }),
      filesRoot(share, [bytes32(2), manifestRoot([])]),
    );
    assert.equal(await deliver(), undefined);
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
