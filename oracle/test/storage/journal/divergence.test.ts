import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { LeaseJournal, type LeaseRecord } from "../../../src/storage/journal/leases.ts";
import { retainedBundlesOf } from "../../../src/storage/journal/snapshots.ts";
import { aLease, bytes32 } from "./builders.ts";
import { openDatabase } from "./crash.ts";

/** A run whose saves are named by the second at which they were written. */
function aTraining(t: TestContext) {
  const journal = new LeaseJournal(openDatabase(t).db, new Uint8Array(32), () => 0);
  const lease = journal.prepare(aLease());
  const bundle = (fill: number) => ({ digest: bytes32(fill), size: 9, takenAt: fill, trees: [] });
  const record = () => journal.find(lease) as LeaseRecord;
  return {
    record,
    saves: () => [record(), record().newer].map((one) => one?.checkpoint?.takenAt),
    end: (soundUntil: number) =>
      journal.recordDivergedEnd(lease, { soundUntilMs: 1_000 * soundUntil, isDiverged: true }),
    snapshot(takenAt: number, savedAt: number | undefined, soundUntil: number, isDiverged = false) {
      const save = savedAt && { savedAtMs: 1_000 * savedAt, checkpoint: bundle(savedAt) };
      const taken = { kind: "preferred", takenAt, output: bundle(takenAt), ...save } as const;
      journal.recordSnapshot(lease, taken, true, { soundUntilMs: 1_000 * soundUntil, isDiverged });
    },
  };
}

describe("the last save from before a NaN", () => {
  it("returns, although three saves have followed before the log shows the NaN", (t) => {
    const { snapshot, saves, record } = aTraining(t);
    snapshot(11, 10, 5);
    snapshot(21, 20, 15);
    for (const at of [30, 40, 50]) snapshot(at + 1, at, 25);
    assert.deepEqual(saves(), [50, undefined]);
    assert.ok(retainedBundlesOf(record(), "checkpoint").some((one) => one?.takenAt === 20));
    for (const at of [60, 70]) snapshot(at + 1, at, 25, true);
    assert.deepEqual(saves(), [20, 70]);
    assert.partialDeepStrictEqual(record(), { output: { takenAt: 21 }, newer: { kind: "diverged" } });
    assert.equal(record().previous, undefined);
  });

  it("keeps its own output, and not that of a later snapshot with the same checkpoint", (t) => {
    const { snapshot, record } = aTraining(t);
    snapshot(11, 10, 15);
    snapshot(31, 10, 20);
    snapshot(41, 10, 20, true);
    assert.equal(record().output?.takenAt, 11);
  });

  it("gives way once the loss has recovered", (t) => {
    const { snapshot, saves } = aTraining(t);
    snapshot(11, 10, 15);
    snapshot(21, 20, 15, true);
    snapshot(31, 30, 29);
    assert.deepEqual(saves(), [30, undefined]);
  });

  it("returns if the NaN is read only after the final snapshot", (t) => {
    const { snapshot, saves, end } = aTraining(t);
    snapshot(11, 10, 15);
    snapshot(21, 20, 15);
    end(15);
    end(15);
    assert.deepEqual(saves(), [10, 20]);
  });

  it("does not displace the only checkpoint, if there was none before", (t) => {
    const { snapshot, saves } = aTraining(t);
    snapshot(11, undefined, 15);
    snapshot(21, 20, 15, true);
    assert.deepEqual(saves(), [20, undefined]);
  });
});
