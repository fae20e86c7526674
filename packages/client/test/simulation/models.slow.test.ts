import assert from "node:assert/strict";
import { it } from "node:test";
import { MODEL_FAULTS } from "./models/faults.ts";
import { play, requireKept } from "./play.ts";

const HISTORIES = 40;

it(`no downloaded model is lost in ${HISTORIES} histories`, async () => {
  requireKept(await play({ first: 1, last: HISTORIES, hasFolders: true }), false, "models");
});

for (const fault of Object.keys(MODEL_FAULTS))
  it(`a downloaded model is lost when ${fault}`, async () => {
    const { violation } = await play({ first: 1, last: HISTORIES, fault, hasFolders: true });
    assert.equal(violation?.invariant, "no downloaded model is lost");
  });
