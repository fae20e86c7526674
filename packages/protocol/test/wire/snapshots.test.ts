import assert from "node:assert/strict";
import { it } from "node:test";
import type { RunStatus } from "../../src/wire/run-status.ts";
import { describeSnapshot, overdueWarning } from "../../src/wire/snapshots.ts";

const running: RunStatus = { phase: "running", attempt: 1, workers: ["running"] };
const released: RunStatus = { ...running, output: { digest: "0x01", size: 1, takenAt: 90 } };
const committed: RunStatus = { ...released, snapshot: { kind: "commit", takenAt: 80, step: 7 } };

it("a run's snapshot is described by that of its slowest provider", () => {
  assert.equal(describeSnapshot([running, undefined], 100), undefined);
  assert.equal(describeSnapshot([released], 100), "10s ago");
  assert.equal(
    describeSnapshot([released, committed], 100),
    "20s ago, when the log had reached step 7, committed",
  );
});

it("a snapshot names the step of its save, and not the later one of the log", () => {
  const snapshot = { kind: "preferred", takenAt: 80, step: 6, savedStep: 5 } as const;
  assert.equal(describeSnapshot([{ ...released, snapshot }], 100), "20s ago, saved at step 5");
});

it("an overdue snapshot gives a warning with what is at stake, while the commands run", () => {
  const overdue = { ...committed, overdueSince: 100 };
  assert.match(overdueWarning(overdue, 700) ?? "", /lose the last 10m.* since its last commit/);
  for (const status of [committed, { ...overdue, phase: "over" as const }])
    assert.equal(overdueWarning(status, 700), undefined);
});
