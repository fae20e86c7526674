import assert from "node:assert/strict";
import { it } from "node:test";
import { LeaseLoop } from "../../src/leases/loop.ts";

/** Returns the times between the reads of the chain in the 30 s after a call of `hurry`, each once. */
async function pausesWith(leases: number) {
  const ended = new AbortController();
  const looks: number[] = [];
  let now = 0;
  const nothing = async () => undefined;
  const loop = new LeaseLoop({
    reader: { answers: [] },
    queue: { pending: 0, poll: nothing },
    driver: { onHint: () => nothing },
    chain: { look: () => looks.push(now), strangers: nothing },
    cluster: { look: nothing },
    journal: { live: () => Array(leases) },
    steps: { round: nothing, meetStrangers: nothing, settled: nothing },
    waiting: { look: nothing },
    metrics: new Proxy({}, { get: () => ({ set: nothing }) }),
    health: { note: assert.ifError },
    clock: {
      now: () => now,
      sleep: async (ms: number) => {
        now += ms;
        if (now > 30_000) ended.abort();
      },
    },
    pollMs: 5_000,
  } as never);
  loop.hurry();
  await loop.run(ended.signal);
  return [...new Set(looks.slice(1).map((time, at) => time - (looks[at] ?? 0)))];
}

it("a node with many leases hurries less for a waiting consumer, but is never slower than usual", async () => {
  assert.deepEqual(await pausesWith(1), [200, 5_000]);
  assert.deepEqual(await pausesWith(200), [1_600, 5_000]);
  assert.deepEqual(await pausesWith(1_000), [5_000]);
});
