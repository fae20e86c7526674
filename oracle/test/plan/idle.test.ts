import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { LeaseFacts } from "../../src/plan/facts.ts";
import { CATCH_UP_SECONDS, IDLE_MARGIN_SECONDS, type Silence, silenceOf } from "../../src/plan/idle.ts";
import { planLease } from "../../src/plan/lease.ts";
import { act, stop, wait } from "../../src/plan/plan.ts";
import { aNode, anEnd, aRecord, aRun, facts, T0, unreachable, workers } from "./builders.ts";

const NOW = T0 + 1_000;
const LIMIT = 600;
const LONG = LIMIT + IDLE_MARGIN_SECONDS;

function planOf(silence: Partial<Silence>, change: Partial<LeaseFacts> = {}) {
  const node = aNode({ silence: { limit: LIMIT, own: LONG, others: [], ...silence } });
  return planLease(facts({ record: aRun(), cluster: workers("running"), node, ...change }), NOW);
}

describe("a run with a silent log", () => {
  it("is stopped when its limit and the margin have passed", () => {
    assert.deepEqual([planOf({ own: LONG - 1 }), planOf({})], [wait("running"), stop("idle")]);
  });

  it("goes on without a limit, and while the node may have missed lines", () => {
    for (const silence of [{ limit: 0 }, { own: undefined }])
      assert.deepEqual(planOf(silence), wait("running"));
  });

  it("is stopped at several providers only if every log is known to be silent", () => {
    assert.deepEqual(planOf({ others: [LONG, LONG] }), stop("idle"));
    for (const other of [LONG - 1, undefined])
      assert.deepEqual(planOf({ others: [LONG, other] }), wait("running"));
    assert.deepEqual(planOf({ own: 0, others: [LONG] }), wait("running"));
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
    const waits = [wait("workers"), wait("paused"), wait("workers")];
    assert.deepEqual(plans, [act("pause"), ...waits, act("run"), wait("cluster-unreachable")]);
  });

  it("keeps the success of a command that ends by itself", () => {
    assert.deepEqual(planOf({}, { cluster: workers("ended", { end: anEnd(0) }) }), act("seal"));
  });

  it("saves its work after the stop, and does not start again", () => {
    const cluster = workers("ended", { end: anEnd(143) });
    const after = (savedAttempt?: number) =>
      planOf({ own: 0 }, { record: aRun({ stopCause: "idle", savedAttempt }), cluster });
    assert.deepEqual([after(), after(1)], [act("save"), act("seal")]);
  });
});

describe("a log's silence", () => {
  const times = { followedSince: 100, attemptAt: 90, writtenAt: 200 };

  it("counts from the last line, or from the start of the attempt if that is later", () => {
    const changes = [{}, { attemptAt: 250 }, { writtenAt: undefined }];
    assert.deepEqual(
      changes.map((change) => silenceOf({ ...times, ...change }, 300)),
      [100, 50, 210],
    );
  });

  it("is unknown until the node has caught up, and then includes the time before", () => {
    assert.deepEqual(
      [undefined, 301 - CATCH_UP_SECONDS, 300 - CATCH_UP_SECONDS].map((followedSince) =>
        silenceOf({ ...times, followedSince }, 300),
      ),
      [undefined, undefined, 100],
    );
  });

  it("counts from the daemon's start if an older release began the attempt", () => {
    assert.equal(silenceOf({ ...times, attemptAt: undefined, writtenAt: 5 }, 300), 200);
  });
});
