import assert from "node:assert/strict";
import { it } from "node:test";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { Health } from "../../../src/offers/availability/health.ts";
import { watchHealth } from "../../../src/offers/availability/watch-health.ts";

it("a disk without room stops the sale and no lease, with one warning that names the fix", async () => {
  const health = Object.assign(new Health(Date), {
    isRegistered: true,
    isChainReadable: true,
    isClusterReachable: true,
  });
  const [stop, isFull, logged, seen] = [
    new AbortController(),
    [false, true, true, false],
    [] as unknown[],
    [] as unknown[],
  ];
  const make = async () => (isFull.shift() ? -1 : 1);
  const sleep = async () => {
    seen.push([health.problem, health.isDiskFull]);
    if (isFull.length === 0) stop.abort();
  };
  const log = {
    warn: (fields: object) => logged.push(fields),
    info: (_: object, event: string) => logged.push(event),
  };
  await watchHealth(
    { health, stateDir: scratchFolder(), allocator: { make }, pollMs: 1, clock: { sleep }, log },
    stop.signal,
  );
  assert.deepEqual(seen, [
    [undefined, false],
    ["disk-full", false],
    ["disk-full", false],
    [undefined, false],
  ]);
  const hint = "Free some space on the disk of the state folder, or enlarge it.";
  assert.deepEqual(logged, [{ reason: "disk-full", hint }, "selling-again"]);
});

it("the published health is degraded by any fault, unless the node is draining", () => {
  const ready = { isRegistered: true, isChainReadable: true, isClusterReachable: true };
  const summaryOf = (state: Partial<Health>) => Object.assign(new Health(Date), ready, state).summary;
  assert.equal(summaryOf({}), "healthy");
  assert.equal(summaryOf({ gasProblem: "no-gas" }), "degraded");
  assert.equal(summaryOf({ hasFailedGpus: true }), "degraded");
  assert.equal(summaryOf({ drain: {}, isClusterReachable: false }), "draining");
  assert.equal(summaryOf({ isRetired: true }), "draining");
});
