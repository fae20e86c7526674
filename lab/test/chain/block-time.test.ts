import assert from "node:assert/strict";
import { it } from "node:test";
import { nextBlockTime } from "../../src/chain/block-time.ts";

it("an idle chain gets a block every ten seconds, and one with the true time after an outage", () => {
  assert.deepEqual(
    [1_009, 1_010, 9e6].map((now) => nextBlockTime(now, 1_000, false)),
    [undefined, 1_010, 9e6],
  );
});

it("a transaction is mined in the next second, and a burst never takes the chain ahead of the clock", () => {
  assert.deepEqual(
    [999, 1_000, 1_001].map((now) => nextBlockTime(now, 1_000, true)),
    [undefined, undefined, 1_001],
  );
});

it("after the clock was set back, only transactions get blocks", () => {
  assert.deepEqual(
    [false, true].map((isBusy) => nextBlockTime(500, 1_000, isBusy)),
    [undefined, 1_001],
  );
});
