import assert from "node:assert/strict";
import { it } from "node:test";
import { verdictOf } from "../../../../packages/client/src/data/receipt/verdict.ts";
import { EXAMPLE_MODEL, verifyExample } from "../../../features/verify/example.ts";

it("the recorded example passes without a warning, and fails once a digit has changed", async () => {
  const { isVerified, warnings } = verdictOf(await verifyExample(EXAMPLE_MODEL), {});
  assert.deepEqual([isVerified, warnings], [true, []]);
  const changed = verdictOf(await verifyExample(EXAMPLE_MODEL.replace("3", "4")), {});
  assert.equal(changed.isVerified, false);
  assert.match(changed.problems.join(), /model\.json was changed/);
});
