import assert from "node:assert/strict";
import { it } from "node:test";
import { divideBudget } from "../../src/run/roles/budget.ts";

const claim = (least: number, most: number, isRequired = true) => ({
  isRequired,
  least: BigInt(least),
  most: BigInt(most),
});

it("a group's shares add up to its budget, and the lead gets what rounding leaves", () => {
  assert.deepEqual(divideBudget(100n, [claim(10, 10), claim(10, 10), claim(10, 10)]), [34n, 33n, 33n]);
  assert.deepEqual(divideBudget(5n, [claim(0, 0), claim(0, 0)]), [5n, 0n]);
});

it("each role's minimum is covered at its dearest provider before any further replica", () => {
  const claims = [claim(50, 60), claim(10, 20), claim(10, 20, false), claim(10, 20, false)];
  assert.deepEqual(divideBudget(60n, claims), [50n, 10n, undefined, undefined]);
  assert.deepEqual(divideBudget(95n, claims), [60n, 20n, 15n, undefined]);
});
