import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { retainEvicted } from "../../../src/cluster/workers/eviction.ts";
import { observationOf } from "../../../src/cluster/workers/observe.ts";
import { planRemediation } from "../../../src/cluster/workers/remediation.ts";
import { planLease } from "../../../src/leases/plan/lease.ts";
import { actionPlan, stopPlan } from "../../../src/leases/plan/plan.ts";
import { workerStatesOf } from "../../../src/leases/worker-states.ts";
import { aRun, facts, hired, type RecordChange, T0 } from "../../leases/plan/builders.ts";
import { aJob, aLease, aPod, atEnd, atWork, saying } from "../builders.ts";

const NOW = T0 + 500;

/** Two workers. The second one's pod is being deleted, and has a replacement. */
function leaseWith({ deletionGracePeriodSeconds = 125, isReachable = true } = {}) {
  const deleted = { deletionTimestamp: "2026-01-01T00:03:00Z", deletionGracePeriodSeconds };
  const pods = [aPod(0), aPod(1, {}, {}, deleted), aPod(1, {}, {}, { uid: "pod-9" })];
  return aLease(
    retainEvicted(pods, () => isReachable),
    { job: aJob(2) },
  );
}

function planAfter(reason: string, change: RecordChange = {}, chain = hired()) {
  const end = atEnd({ reason, exitCode: 0 });
  const lease = observationOf(leaseWith(), saying(end, end));
  const cluster = { isReachable: true, lease, missingFor: 0, pendingFor: 0, endedFor: 0 };
  return planLease(facts({ record: aRun(change), cluster, chain }), NOW);
}

describe("a pod that is evicted with notice", () => {
  const working = saying(atWork(), atWork());

  it("keeps its rank while all workers save, and its consumer hears that it is lost", () => {
    const seen = observationOf(leaseWith(), working);
    assert.deepEqual([seen?.stage, seen?.workers[1]?.podUid], ["running", "pod-1"]);
    assert.deepEqual(workerStatesOf(seen, 2), ["running", "lost"]);
    const { toStop, stopReason, toReplace } = planRemediation(leaseWith(), working);
    assert.deepEqual([toStop.length, stopReason, toReplace], [2, "stopped", []]);
  });

  it("gives way to its replacement once it is dismissed or out of reach", () => {
    for (const change of [{ deletionGracePeriodSeconds: 1 }, { isReachable: false }])
      assert.equal(observationOf(leaseWith(change), working)?.workers[1]?.podUid, "pod-9");
  });

  it("is copied and then dismissed, and an exit code of 0 is no success", () => {
    assert.deepEqual(planAfter("stopped"), actionPlan("save"));
    assert.deepEqual(planAfter("stopped", { savedAttempt: 1 }), actionPlan("dismiss"));
    assert.deepEqual(planAfter("stopped", {}, hired({ endsAt: NOW })), stopPlan("consumer"));
  });

  it("delivers the result of a run that has succeeded, reached its time limit or was stopped", () => {
    assert.deepEqual(planAfter("exited"), actionPlan("seal"));
    assert.deepEqual(planAfter("time-limit"), actionPlan("seal"));
    assert.deepEqual(planAfter("stopped", { stopCause: "consumer", savedAttempt: 1 }), actionPlan("seal"));
  });

  it("is copied for a move, and holds its machine neither for that nor for a next run", () => {
    const pause = { until: NOW + 60, sentAt: NOW - 1 };
    assert.deepEqual(planAfter("stopped", { pause }), actionPlan("hold"));
    assert.deepEqual(planAfter("stopped", { pause, savedAttempt: 1 }), actionPlan("dismiss"));
    assert.deepEqual(planAfter("exited", { keepsUntil: NOW + 60 }), actionPlan("dismiss"));
  });
});
