import assert from "node:assert/strict";
import { it } from "node:test";
import { overlapDeadline, overlapSeconds } from "../../../src/lease/move/funding.ts";

it("expects a move to pay both providers for five minutes, and for three hours with a tebibyte", () => {
  assert.equal(overlapSeconds(2 ** 20), 300);
  assert.equal(Math.round(overlapSeconds(2 ** 40) / 60), 180);
});

it("ends the old lease a minute before it would use up the budget, and never if it is free", () => {
  assert.equal(overlapDeadline(1_000, 0n, 160n), 940);
  assert.equal(overlapDeadline(1_000, 80n, 160n), 940 + 1_800);
  assert.equal(overlapDeadline(1_000, 0n, 0n), Number.POSITIVE_INFINITY);
});
