import assert from "node:assert/strict";
import { it } from "node:test";
import { CopySpeedWatch } from "../../src/monitoring/copy-speed-watch.ts";
import { copySpeedCheckOf } from "../../src/monitoring/doctor/copy-speed.ts";

const HOUR = 3_600;

/** Lets the tests have these results. Returns the second at which each began, and what the watch has in the end. */
async function follow(results: (number | Error)[], { sellsFrom = 0, busyUntil = 0 } = {}) {
  const [watch, stop, times] = [new CopySpeedWatch(), new AbortController(), [] as number[]];
  let seconds = 0;
  const sleep = async (ms: number): Promise<void> => {
    seconds += ms / 1000;
    if (results.length === 0) stop.abort();
  };
  const measure = async (): Promise<number> => {
    times.push(seconds);
    const result = results.shift();
    if (typeof result !== "number") throw result;
    return result;
  };
  await watch.run(
    {
      measure,
      isSelling: () => seconds >= sellsFrom,
      hasLeases: () => seconds < busyUntil,
      clock: { now: () => seconds * 1000, sleep },
      log: { info: () => undefined, warn: () => undefined },
    },
    stop.signal,
  );
  return { times, found: watch.found };
}

it("the speed is measured once the node sells, and then daily, but not beside a lease", async () => {
  const { times, found } = await follow([1, 2, 3], { sellsFrom: 60, busyUntil: 30 * HOUR });
  assert.deepEqual([times, found], [[60, 30 * HOUR, 54 * HOUR], { bytesPerSecond: 3 }]);
});

it("a failed test is repeated ever more seldom, and the doctor warns of it", async () => {
  const failure = new Error("The test pod did not start.");
  const { times, found } = await follow([failure, failure, failure]);
  assert.deepEqual(times, [5, 65, 185]);
  const { ok, detail, hint } = copySpeedCheckOf(found);
  assert.deepEqual(
    [ok, detail, hint !== undefined],
    [true, "Not measured: The test pod did not start", true],
  );
});

it("the last figure outlasts a failed test", async () => {
  const { found } = await follow([2 ** 30, new Error("No room.")]);
  assert.equal(copySpeedCheckOf(found).detail, "1.0 GiB/s from a pod to the store: 1m 40s for 100 GiB");
});
