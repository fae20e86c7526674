import assert from "node:assert/strict";
import { it } from "node:test";
import type { ClusterTest } from "../../src/doctor/doctor.ts";
import { failed } from "../../src/doctor/report.ts";
import { Health } from "../../src/service/health.ts";
import { SelfTest } from "../../src/service/self-test.ts";

const fine: ClusterTest = { failure: undefined, withoutUserNamespaces: undefined, isComplete: true };
const finding = failed("other pods", "A task reaches another", "Install a network plugin.");

/** Runs tests with these results. Returns for each the seconds since the last one, and the state that it found. */
async function follow(results: readonly (ClusterTest | undefined)[], doubts = false) {
  const [stop, seen, left] = [new AbortController(), [] as unknown[], [...results, undefined]];
  let [now, last, hasUserNamespaces] = [0, 0, true];
  const sleep = async (ms: number) => {
    now += ms;
    if (doubts) selfTest.doubt();
  };
  const health = new Health(Date);
  const selfTest = new SelfTest({
    test: async () => {
      seen.push([(now - last) / 1000, health.testProblem, hasUserNamespaces]);
      last = now;
      if (left.length === 1) stop.abort();
      return left.shift();
    },
    driver: {
      useUserNamespaces: (works) => {
        hasUserNamespaces = works;
      },
    },
    ...{ health, clock: { now: () => now, sleep }, log: { info: () => undefined, warn: () => undefined } },
  });
  await selfTest.run(stop.signal);
  return { seen, health };
}

it("a node sells only after a test has passed, and tries a failed one again soon", async () => {
  const { seen, health } = await follow([undefined, { ...fine, failure: finding }, fine]);
  assert.deepEqual(seen, [
    [0, "untested", true],
    [30, "untested", true],
    [30, "test-failed", true],
    [86_400, undefined, true],
  ]);
  assert.equal(health.hints["test-failed"], "A task reaches another. Install a network plugin.");
});

it("a node gives up user namespaces, and takes them back only after a test with a GPU", async () => {
  const { seen } = await follow([
    { ...fine, withoutUserNamespaces: finding },
    { ...fine, isComplete: false },
    fine,
  ]);
  assert.deepEqual(seen.slice(1), [
    [86_400, undefined, false],
    [3_600, undefined, false],
    [86_400, undefined, true],
  ]);
});

it("consumers' pods that fail cause a test every five minutes at most", async () =>
  assert.deepEqual((await follow([fine], true)).seen[1], [300, undefined, true]));
