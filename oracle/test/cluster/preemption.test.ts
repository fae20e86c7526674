import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { AgentState } from "../../src/cluster/agents/agent-state.ts";
import { renderGateway } from "../../src/cluster/objects/gateway.ts";
import { renderJob, renderPodGroup } from "../../src/cluster/objects/job.ts";
import { retainEvicted } from "../../src/cluster/workers/eviction.ts";
import { observationOf } from "../../src/cluster/workers/observe.ts";
import { planLease } from "../../src/leases/plan/lease.ts";
import { actionPlan } from "../../src/leases/plan/plan.ts";
import { isLeasePreempted, UNSEEN_PREEMPTION_SECONDS } from "../../src/leases/plan/preemption.ts";
import { aRun, facts, type RecordChange, T0, workers } from "../leases/plan/builders.ts";
import { aJob, aLease, anOrder, aPod, atEnd, atWork, node, saying } from "./builders.ts";

/** Judges a lease of two workers, of which Kubernetes disrupts the second. */
function isPreempted(
  state: AgentState,
  change: RecordChange = {},
  { reason = "PreemptionByScheduler", isDeleted = true } = {},
): boolean {
  const deleted = { deletionTimestamp: "2026-01-01T00:03:00Z", deletionGracePeriodSeconds: 120 };
  const conditions = [{ type: "DisruptionTarget", status: "True", reason }];
  const pods = retainEvicted([aPod(0), aPod(1, {}, { conditions }, isDeleted ? deleted : {})], () => true);
  const lease = observationOf(aLease(pods, { job: aJob(2) }), saying(state, state));
  const cluster = { isReachable: true, lease, missingFor: 0, pendingFor: 0, endedFor: 0 };
  return isLeasePreempted({ record: aRun({ isInterruptible: true, ...change }), cluster });
}

describe("an interruptible lease", () => {
  it("has the guests' priority for pods and gang, and the owner's notice whatever its own grace is", () => {
    const usual = anOrder({}, 2);
    const order = { ...usual, envelope: { ...usual.envelope, longGrace: 3_600 } };
    const render = (ownerFirst: boolean) => {
      const options = {
        ownerFirst,
        guestPriorityClass: "guest",
        maxNotice: 45,
        agentImage: "agent",
        userNamespaces: true,
        gangs: true,
      };
      const pod = renderJob(node, order, { resource: "gpu" }, options).spec?.template.spec;
      return [
        pod?.priorityClassName,
        renderPodGroup(node, order, options).spec.priorityClassName,
        pod?.terminationGracePeriodSeconds,
      ];
    };
    assert.deepEqual(render(true), ["guest", "guest", 45]);
    assert.deepEqual(render(false), [undefined, undefined, 3_605]);
  });

  it("is left out of the usage that Kueue counts, unlike a lease that nobody can preempt", () => {
    const annotationsOf = (ownerFirst: boolean): (string | undefined)[] => {
      const options = { ownerFirst, guestPriorityClass: "guest", agentImage: "agent", userNamespaces: true };
      return [
        renderJob(node, anOrder(), { resource: "gpu" }, { ...options, gangs: false }),
        renderGateway(node, anOrder(), { ...options, machines: [], token: "secret" }),
      ].map(
        ({ spec }) => spec?.template.metadata?.annotations?.["kueue.x-k8s.io/podset-unconstrained-topology"],
      );
    };
    assert.deepEqual(annotationsOf(true), ["true", "true"]);
    assert.deepEqual(annotationsOf(false), [undefined, undefined]);
  });

  it("names Kueue's setting if its Job was suspended from the start", () => {
    const messageAt = (generation: number): string => {
      const job = { ...aJob(1, { suspend: true }), metadata: { generation } };
      return observationOf(aLease([], { job }), saying())?.message ?? "";
    };
    assert.match(messageAt(1), /Kueue.*managedJobsNamespaceSelector/);
    assert.match(messageAt(2), /released/);
  });

  it("ends when one pod is preempted, also if the commands have already saved and exited with 0", () => {
    assert.ok(isPreempted(atWork()));
    assert.ok(isPreempted(atEnd({ reason: "stopped", exitCode: 0 })));
  });

  it("keeps its success, but not its warm pods", () => {
    const success = atEnd({ reason: "exited", exitCode: 0 });
    assert.deepEqual([isPreempted(success), isPreempted(success, { keepsUntil: T0 + 600 })], [false, true]);
  });

  it("outlasts another kind of eviction, and a preemption that the scheduler has only announced", () => {
    assert.ok(!isPreempted(atWork(), {}, { reason: "EvictionByEvictionAPI" }));
    assert.ok(!isPreempted(atWork(), {}, { isDeleted: false }));
  });

  it("ends if it was preempted while the daemon was down, without waiting for its pods", () => {
    const after = (pendingFor: number) => workers("pending", { reason: "Unschedulable", pendingFor });
    const [record, cluster] = [aRun({ isInterruptible: true }), after(UNSEEN_PREEMPTION_SECONDS)];
    assert.ok(!isLeasePreempted({ record, cluster: after(3) }));
    assert.ok(isLeasePreempted({ record, cluster }));
    assert.deepEqual(
      planLease(facts({ record: aRun({ stopCause: "preempted" }), cluster }), T0 + 500),
      actionPlan("seal"),
    );
  });
});

it("a lease whose consumer has not accepted interruption never ends as preempted", () => {
  assert.ok(!isPreempted(atWork(), { isInterruptible: undefined }));
});
