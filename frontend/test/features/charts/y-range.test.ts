import assert from "node:assert/strict";
import { it } from "node:test";
import { yRangeOf } from "../../../features/charts/y-range.ts";

it("the axis of an accuracy ends at 1, also if the curve is flat", () => {
  for (const value of [0, 0.8, 1]) assert.deepEqual(yRangeOf(value, value), [0, 1]);
  assert.equal(yRangeOf(0.5, 1)[1], 1);
});

it("the axis of other values has room beyond both ends", () => {
  const [low, high] = yRangeOf(-0.5, 1);
  assert.ok(Number(low) < -0.5 && Number(high) > 1);
});
