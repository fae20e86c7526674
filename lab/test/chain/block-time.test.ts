import assert from "node:assert/strict";
import { it } from "node:test";
import { ChainClock, nextBlockTime } from "../../src/chain/block-time.ts";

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

const HOUR = 3_600;
/** Returns the chain's lead, hour by hour, on a machine whose clock is right. */
function leadsAfter(lead: number, hours: number) {
  const at = (seconds: number) => ({ wall: (1e9 + seconds) * 1_000, monotonic: seconds * 1_000 });
  const clock = new ChainClock(1e9 + lead, at(0));
  return Array.from({ length: hours + 1 }, (_, hour) => clock.read(at(hour * HOUR)) - 1e9 - hour * HOUR);
}

it("the chain's time follows the clock, also across an outage", () => {
  assert.deepEqual(leadsAfter(-30 * 24 * HOUR, 2), [0, 0, 0]);
});

it("after the clock was two hours ahead, the chain keeps running, and agrees with it again within a day", () => {
  const leads = leadsAfter(2 * HOUR, 24);
  assert.deepEqual([leads[0], leads[1], leads[20], leads[24]], [7_200, 6_840, 0, 0]);
});

it("after a wrong year, the chain runs at the true pace", () => {
  assert.deepEqual(new Set(leadsAfter(365 * 24 * HOUR, 24)), new Set([365 * 24 * HOUR]));
});
