import assert from "node:assert/strict";
import { it } from "node:test";
import { planRecipe } from "../../../../packages/tune/src/recipes/plan.ts";
import { backupProblemOf, expectedSeconds } from "../../../features/submit/estimate.ts";

const MIB = 2 ** 20;

it("a recipe's expected time grows with its data, and never exceeds the time limit", () => {
  assert.deepEqual(expectedSeconds(1, 3_600), [120, 660]);
  assert.deepEqual(expectedSeconds(6_000, 3_600), [660, 3_600]);
});

it("the smallest classifier's backup is a problem only without storage, or with too little", async () => {
  const data = { kind: "labelled-text", rows: { training: 96, heldOut: 24, bad: 0 }, size: 4_000 };
  const { estimate } = await planRecipe({ data, offered: [] } as Parameters<typeof planRecipe>[0], {
    request: () => Promise.reject(new Error("offline")),
  });
  const bytes = estimate.checkpointBytes;
  assert.equal(backupProblemOf(bytes, { quota: 2_000 * MIB, usage: 0 }), undefined);
  assert.equal(backupProblemOf(bytes, {}), undefined);
  assert.match(
    backupProblemOf(bytes, { quota: 2_000 * MIB, usage: 1_500 * MIB }) ?? "",
    /about 730 MB, .* only 520 MB/,
  );
  assert.match(backupProblemOf(bytes, undefined) ?? "", /storage is blocked/);
  assert.equal(backupProblemOf(MIB, undefined), undefined);
});
