import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { GOALS, missed } from "./goals.ts";
import { MISSING_GUARDS } from "./managed/missing-guards.ts";
import { BATCH, play, playAll } from "./play.ts";

it("the supervisor keeps its promises in 2,000 histories, which have every event, phase and crash", async () => {
  assert.deepEqual(missed(GOALS, await playAll(1, 2_000)), []);
});

describe("managed runs in a simulation", () => {
  it(`keep their promises in ${BATCH} histories`, async () => {
    await playAll(1, BATCH, true);
  });

  for (const fault of Object.keys(MISSING_GUARDS))
    it(`break one when ${fault}`, async () => {
      assert.ok((await play({ first: 1, last: BATCH, fault, isManaged: true })).violation);
    });
});
