import assert from "node:assert/strict";
import { it } from "node:test";
import { slowCopyOf } from "../../../src/leases/plan/slow-copy.ts";

it("a copy is slow if it outlasts the notice or the grace period, not counting home and /tmp", () => {
  const copy = { seconds: 400, bytes: 1_000, scratchBytes: 0 };
  assert.deepEqual(slowCopyOf(copy, {}, undefined), { seconds: 400, limitSeconds: 120, isNotice: false });
  assert.equal(slowCopyOf(copy, { longGrace: 600 }, undefined), undefined);
  assert.deepEqual(slowCopyOf(copy, { longGrace: 600 }, 30), {
    seconds: 400,
    limitSeconds: 30,
    isNotice: true,
  });
  assert.equal(slowCopyOf({ ...copy, scratchBytes: 500 }, {}, undefined)?.seconds, 200);
  for (const scratchBytes of [990, 2_000])
    assert.equal(slowCopyOf({ ...copy, scratchBytes }, {}, 30), undefined);
});
