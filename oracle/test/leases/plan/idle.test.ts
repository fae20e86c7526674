import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { LeaseFacts } from "../../../src/leases/plan/facts.ts";
import {
  IDLE_MARGIN_SECONDS,
  LOG_CATCH_UP_SECONDS,
  type LogSilence,
  logSilenceSeconds,
} from "../../../src/leases/plan/idle.ts";
import { planLease } from "../../../src/leases/plan/lease.ts";
import { actionPlan, stopPlan, waitPlan } from "../../../src/leases/plan/plan.ts";
import { aNode, anEnd, aRecord, aRun, facts, T0, unreachable, workers } from "./builders.ts";

const NOW = T0 + 1_000;
const LIMIT = 600;
const LONG = LIMIT + IDLE_MARGIN_SECONDS;

function planOf(silence: Partial<LogSilence>, change: Partial<LeaseFacts> = {}) {
  const node = aNode({ silence: { limit: LIMIT, own: LONG, others: [], ...silence } });
  return planLease(facts({ record: aRun(), cluster: workers("running"), node, ...change }), NOW);
}

describe("a run with a silent log", () => {
  it("is stopped when its limit and the margin have passed", () => {
    assert.deepEqual([planOf({ own: LONG - 1 }), planOf({})], [waitPlan("running"), stopPlan("idle")]);
  });

  it("goes on without a limit, and while the node may have missed lines", () => {
    for (const silence of [{ limit: 0 }, { own: undefined }])
      assert.deepEqual(planOf(silence), waitPlan("running"));
  });

  it("is stopped at several providers only if every log is known to be silent", () => {
    assert.deepEqual(planOf({ others: [LONG, LONG] }), stopPlan("idle"));
    for (const other of [LONG - 1, undefined])
      assert.deepEqual(planOf({ others: [LONG, other] }), waitPlan("running"));
    assert.deepEqual(planOf({ own: 0, others: [LONG] }), waitPlan("running"));
  });

  it("is not stopped while it pauses, restarts or cannot be seen", () => {
    const pause = { until: NOW + 60, sentAt: NOW - 1 };
    const ended = workers("ended", { end: anEnd(143) });
    const plans = [
      { record: aRun({ pause: { until: NOW + 60 } }) },
      { record: aRun({ pause }) },
      { record: aRun({ pause, savedAttempt: 1 }), cluster: ended },
      { cluster: workers("pending", { attempt: 1 }) },
      { record: aRecord({ attempt: 2, restartedAt: NOW }), cluster: ended },
      { cluster: unreachable },
    ].map((change) => planOf({}, change));
    const waits = [waitPlan("workers"), waitPlan("paused"), waitPlan("workers")];
    assert.deepEqual(plans, [
      actionPlan("pause"),
      ...waits,
      actionPlan("run"),
      waitPlan("cluster-unreachable"),
    ]);
  });

  it("keeps the success of a command that ends by itself", () => {
    assert.deepEqual(planOf({}, { cluster: workers("ended", { end: anEnd(0) }) }), actionPlan("seal"));
  });

  it("saves its work after the stop, and does not start again", () => {
    const cluster = workers("ended", { end: anEnd(143) });
    const after = (savedAttempt?: number) =>
      planOf({ own: 0 }, { record: aRun({ stopCause: "idle", savedAttempt }), cluster });
    assert.deepEqual([after(), after(1)], [actionPlan("save"), actionPlan("seal")]);
  });
});

describe("a log's silence", () => {
  const times = { followedSince: 100, attemptAt: 90, writtenAt: 200 };

  it("counts from the last line, or from the start of the attempt if that is later", () => {
    const changes = [{}, { attemptAt: 250 }, { writtenAt: undefined }];
    assert.deepEqual(
      changes.map((change) => logSilenceSeconds({ ...times, ...change }, 300)),
      [100, 50, 210],
    );
  });

  it("is unknown until the node has caught up, and then includes the time before", () => {
    assert.deepEqual(
      [undefined, 301 - LOG_CATCH_UP_SECONDS, 300 - LOG_CATCH_UP_SECONDS].map((followedSince) =>
        logSilenceSeconds({ ...times, followedSince }, 300),
      ),
      [undefined, undefined, 100],
    );
  });

  it("counts from the daemon's start if an older release began the attempt", () => {
    assert.equal(logSilenceSeconds({ ...times, attemptAt: undefined, writtenAt: 5 }, 300), 200);
  });
});
