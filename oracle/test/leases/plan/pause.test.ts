import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { planLease } from "../../../src/leases/plan/lease.ts";
import { actionPlan, stopPlan, waitPlan } from "../../../src/leases/plan/plan.ts";
import { changesForRestart } from "../../../src/storage/journal/restart.ts";
import {
  aCheckpoint,
  anEnd,
  aRun,
  facts,
  hired,
  noWorkers,
  type RecordChange,
  T0,
  workers,
} from "./builders.ts";

const NOW = T0 + 500;
const asked = { until: NOW + 60 };
const sent = { ...asked, sentAt: NOW - 1 };
const ended = workers("ended", { end: anEnd(0) });
const plan = (change: RecordChange, cluster = ended, now = NOW, chain = hired()) =>
  planLease(facts({ record: aRun(change), cluster, chain }), now);

describe("a paused run", () => {
  it("is told to end, is copied, and rests, although its command has exited with 0", () => {
    assert.deepEqual(plan({ pause: asked }, workers("running")), actionPlan("pause"));
    assert.deepEqual(plan({ pause: sent }, workers("running")), waitPlan("workers"));
    assert.deepEqual(plan({ pause: sent }), actionPlan("hold"));
    assert.deepEqual(plan({ pause: sent, savedAttempt: 1 }), waitPlan("paused"));
  });

  it("delivers its result if the command ended before it was told to", () => {
    assert.deepEqual(plan({ pause: asked }), actionPlan("seal"));
  });

  it("starts again when its client is silent, but never once another provider may have it", () => {
    const final = { pause: { ...sent, isFinal: true }, savedAttempt: 1 };
    assert.deepEqual(plan({ pause: sent, savedAttempt: 1 }, ended, NOW + 60), actionPlan("restart"));
    assert.deepEqual(plan(final, ended, NOW + 60), stopPlan("moved"));
    for (const cluster of [noWorkers(60), workers("ready")])
      assert.notDeepEqual(plan(final, cluster), actionPlan("restart"));
  });

  it("counts as stopped, and not as a success, if its clock is stopped", () => {
    assert.deepEqual(
      plan({ pause: sent, savedAttempt: 1 }, ended, NOW, hired({ endsAt: NOW })),
      stopPlan("consumer"),
    );
  });
});

describe("a restart within a minute", () => {
  const attempt = (first: number, last: number, firstAt = 10) => ({
    attempt: 1,
    from: 0,
    to: 50,
    steps: { first, last, firstAt, lastAt: 50, stalled: 0 },
  });
  const strikesAfter = (more: object) =>
    changesForRestart(
      { steps: [], attempt: 2, attemptAt: 0, strikes: 1, checkpoint: aCheckpoint(), ...more },
      50,
      "command-failed",
    ).strikes;

  it("is no strike after a pause, or if most of the attempt made new steps", () => {
    assert.equal(strikesAfter({ pause: sent }), 1);
    assert.equal(strikesAfter({ attempts: [attempt(1, 100), attempt(90, 190)] }), 0);
  });

  it("is one if the command fails at the same step, begins anew, or mostly starts", () => {
    for (const next of [attempt(90, 100), attempt(1, 101), attempt(90, 190, 45)])
      assert.equal(strikesAfter({ attempts: [attempt(1, 100), next] }), 2);
  });
});
