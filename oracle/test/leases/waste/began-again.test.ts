import assert from "node:assert/strict";
import { it } from "node:test";
import type { AttemptTime } from "@dekuper/protocol";
import { findLostFinish } from "../../../src/leases/waste/began-again.ts";

/** An attempt that takes a second for each of 10,000 steps. */
const attempt = (first: number, last: number, pace: Partial<NonNullable<AttemptTime["pace"]>> = {}) => ({
  attempt: 1,
  from: 0,
  steps: { first, firstAt: 0, last, lastAt: last - first, stalled: 0 },
  pace: { step: last, at: 0, total: 10_000, secondsPerStep: 1, longestGap: 1, ...pace },
});
const before = attempt(1, 8_000);
const LOST = { reached: 8_000, total: 10_000 };

it("finds a restart from scratch that cannot finish, at the same provider or after a move", () => {
  assert.deepEqual(findLostFinish([before, attempt(1, 100)], undefined, 3_000), LOST);
  assert.deepEqual(
    findLostFinish([attempt(1, 100)], { step: 8_000, total: 10_000, seconds: 1 }, 3_000),
    LOST,
  );
});

const spared: Record<string, Parameters<typeof findLostFinish>> = {
  "has loaded its save": [[before, attempt(7_500, 7_600)], undefined, 1_000],
  "has loaded its save and counts the remaining steps": [
    [before, attempt(1, 100, { total: 9_000 })],
    undefined,
    3_000,
  ],
  "may still make it": [[before, attempt(1, 100)], undefined, 8_000],
  "was never going to finish": [[attempt(1, 2_000), attempt(1, 100)], undefined, 3_000],
  "has caught up": [[attempt(1, 900), attempt(1, 9_000)], undefined, 100],
  "has only just begun": [[before, attempt(1, 30)], undefined, 3_000],
  "is slow only while it warms up": [[before, attempt(1, 100, { secondsPerStep: 5 })], undefined, 10_000],
  "counts the steps of each epoch": [[before, attempt(1, 100, { isPerEpoch: true })], undefined, 3_000],
  "has two counters": [[before, attempt(1, 100, { step: 3 })], undefined, 3_000],
  "resumes a run of unknown length": [[attempt(1, 100)], { step: 8_000, seconds: 1 }, 3_000],
};
for (const [name, facts] of Object.entries(spared))
  it(`spares a script that ${name}`, () => assert.equal(findLostFinish(...facts), undefined));
