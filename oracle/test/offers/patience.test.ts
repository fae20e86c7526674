import assert from "node:assert/strict";
import { it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { CLUSTER_OUTAGE_GRACE_MS, ClusterOutageTolerance } from "../../src/offers/patience.ts";

const coming = { isReady: false, doing: "3 of 128 workers are ready", ratePerHour: 7n };
const waiting = { ...coming, doing: "waiting for its cluster" };
const unreachable = { refused: { reason: "cluster-unreachable" } };

it("an order that is being prepared outlasts a slow or failing API server for a minute, and no other refusal", async () => {
  let now = 0;
  const patience = new ClusterOutageTolerance({ now: () => now, sleep: () => setImmediate() });
  const answer = (given: typeof coming | typeof unreachable) =>
    patience.answer("lease", Promise.resolve(given));
  assert.deepEqual(await answer(unreachable), unreachable, "a new order goes elsewhere at once");
  assert.deepEqual(await answer(coming), coming);
  assert.deepEqual(await answer(unreachable), waiting);
  assert.deepEqual(await patience.answer("lease", new Promise(() => undefined)), waiting);
  assert.deepEqual(await answer({ refused: { reason: "balance" } }), { refused: { reason: "balance" } });
  now += CLUSTER_OUTAGE_GRACE_MS + 1;
  assert.deepEqual(await answer(unreachable), unreachable);
});
