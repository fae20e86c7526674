import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { WorkerObservation } from "../../../src/cluster/driver.ts";
import type { LeaseFacts, ObservedLease } from "../../../src/leases/plan/facts.ts";
import {
  CONSUMER_SILENCE_SECONDS,
  KEY_TIMEOUT_SECONDS,
  POD_REFUSAL_TIMEOUT_SECONDS,
  planLease,
  REORG_WINDOW_SECONDS,
  START_TIMEOUT_SECONDS,
} from "../../../src/leases/plan/lease.ts";
import type { LeaseAction, WaitReason } from "../../../src/leases/plan/plan.ts";
import {
  AGENT_REPORT_TIMEOUT_SECONDS,
  FAST_SCALE_DOWN_DELAY_SECONDS,
  MAX_FAILED_RESTARTS,
  OUTPUT_READ_TIMEOUT_SECONDS,
  POD_LOST_AFTER_SECONDS,
  POD_REPLACEMENT_WAIT_SECONDS,
  SCALE_DOWN_DELAY_SECONDS,
  STOP_RESEND_SECONDS,
  UNSCHEDULABLE_WAIT_SECONDS,
} from "../../../src/leases/plan/run.ts";
import type { SignedResult } from "../../../src/storage/journal/leases.ts";
import {
  aCheckpoint,
  aNode,
  anEnd,
  aRecord,
  aRun,
  DURATION,
  facts,
  hired,
  noWorkers,
  PREPAID,
  steps,
  T0,
  unreachable,
  workers,
} from "./builders.ts";

function acts(given: Partial<LeaseFacts>, action: LeaseAction | LeaseAction["kind"], now = T0 + 20): void {
  const expected = typeof action === "string" ? { kind: action } : action;
  assert.deepEqual(planLease(facts(given), now), { kind: "act", action: expected });
}
function waits(given: Partial<LeaseFacts>, reason: WaitReason, now = T0 + 20): void {
  assert.deepEqual(planLease(facts(given), now), { kind: "wait", reason });
}
function leaves(given: Partial<LeaseFacts>, reason: string, now = T0 + 20, has?: string): void {
  acts(given, { kind: "leave", left: { reason, ...(has === undefined ? {} : { has }) } }, now);
}

/** Workers of the newest attempt, by rank. */
const active = (...states: WorkerObservation["state"][]): WorkerObservation[] =>
  states.map((state, rank) => ({ rank, place: rank, state }));

const result = {} as SignedResult;
const over = { kind: "over" } as const;
const unknown = { kind: "unknown" } as const;

describe("a hired lease whose commands have not begun", () => {
  it("starts them as soon as all workers are ready and the key is here", () =>
    acts({ cluster: workers("ready") }, "run", T0));

  it("gets pods if there are none", () => acts({ cluster: noWorkers(60) }, "prepare"));

  it("waits for the key, and is given back within its first minute without one", () => {
    const record = aRecord({ key: undefined });
    waits({ record, cluster: workers("ready") }, "key", T0 + KEY_TIMEOUT_SECONDS - 1);
    for (const cluster of [workers("ready"), workers("pending"), unreachable])
      leaves({ record, cluster }, "no-key", T0 + KEY_TIMEOUT_SECONDS);
    assert.ok(KEY_TIMEOUT_SECONDS <= 50);
  });

  it("ends with a keyless provider of the same run, unless the consumer is there to replace that", () => {
    const stranded = (consumerSilentFor: number, isStranded = true) => ({
      cluster: workers("ready"),
      node: aNode({ isLinked: false, isStranded, consumerSilentFor }),
    });
    const at = T0 + KEY_TIMEOUT_SECONDS;
    leaves(stranded(KEY_TIMEOUT_SECONDS), "no-key", at);
    waits(stranded(5), "links", at);
    waits(stranded(KEY_TIMEOUT_SECONDS, false), "links", at);
  });

  it("waits up to 10 minutes for the key of a consumer whose RPC does not show the order yet", () => {
    const silentFor = (consumerSilentFor: number) => ({
      record: aRecord({ key: undefined }),
      cluster: workers("ready"),
      node: aNode({ consumerSilentFor }),
    });
    waits(silentFor(CONSUMER_SILENCE_SECONDS - 1), "key", T0 + START_TIMEOUT_SECONDS - 1);
    leaves(silentFor(CONSUMER_SILENCE_SECONDS), "no-key", T0 + 100);
    leaves(silentFor(0), "no-key", T0 + START_TIMEOUT_SECONDS);
  });

  it("is given back within a minute if the cluster refuses its pods", () => {
    for (const reason of ["ImagePullBackOff", "Unschedulable", "InvalidImageName"]) {
      waits({ cluster: workers("pending", { reason }) }, "workers", T0 + POD_REFUSAL_TIMEOUT_SECONDS - 1);
      leaves(
        { cluster: workers("pending", { reason }) },
        "pod-refused",
        T0 + POD_REFUSAL_TIMEOUT_SECONDS,
        reason,
      );
    }
    assert.ok(POD_REFUSAL_TIMEOUT_SECONDS <= 45);
  });

  it("is not given back while the node deletes the pods of its contenders, or its own earlier ones", () => {
    const cleared = T0 + 200;
    const node = aNode({ clearedAt: cleared });
    const crowded = workers("pending", { reason: "Unschedulable" });
    const deleted = workers("gone", { reason: "JobDeleted", terminating: true });
    for (const cluster of [crowded, deleted]) waits({ node, cluster }, "workers", cleared);
    leaves({ node, cluster: crowded }, "pod-refused", cleared + POD_REFUSAL_TIMEOUT_SECONDS, "Unschedulable");
    const unpulled = workers("pending", { reason: "ImagePullBackOff" });
    leaves({ node, cluster: unpulled }, "pod-refused", cleared, "ImagePullBackOff");
  });

  it("waits up to 10 minutes for pods that are being made", () => {
    waits({ cluster: workers("pending") }, "workers", T0 + START_TIMEOUT_SECONDS - 1);
    leaves({ cluster: workers("pending") }, "not-started", T0 + START_TIMEOUT_SECONDS);
  });

  it("goes on bringing saved files back for as long as they move", () => {
    const cluster = workers("ready");
    acts({ cluster, node: aNode({ copiedAgo: 5 }) }, "run", T0 + START_TIMEOUT_SECONDS);
    leaves(
      { cluster, node: aNode({ copiedAgo: START_TIMEOUT_SECONDS }) },
      "not-started",
      T0 + START_TIMEOUT_SECONDS,
    );
  });

  it("is ended if the consumer has stopped it, over the link or on the chain", () => {
    leaves({ record: aRecord({ stopCause: "consumer" }), cluster: workers("ready") }, "stopped");
    leaves({ chain: hired({ fundedUntil: T0 + 60, endsAt: T0 + 60 }) }, "stopped", T0 + 60);
  });

  it("starts nothing while the chain does not show the hire", () => {
    waits({ chain: { kind: "absent", at: T0 }, cluster: workers("ready") }, "hire");
    waits({ chain: unknown, terms: hired(), cluster: workers("ready") }, "chain-unreadable");
  });

  it("goes on with an attempt that began just before a crash", () => {
    acts({ cluster: workers("running") }, "run");
    acts({ cluster: workers("ended", { end: anEnd() }) }, "run");
  });

  it("counts another attempt if only some workers have begun this one", () => {
    acts({ cluster: workers("ready", { attempt: 1 }) }, "restart");
    const record = aRecord({ attempt: 4, strikes: MAX_FAILED_RESTARTS });
    leaves({ record, cluster: workers("ready", { attempt: 4 }) }, "not-started");
  });
});

describe("running commands", () => {
  const running = { record: aRun(), cluster: workers("running") };

  it("keep running while they are paid for", () => waits(running, "running", T0 + 2_000));

  it("run on while chain or cluster cannot be reached", () => {
    waits({ ...running, chain: unknown, terms: hired() }, "running", T0 + 100);
    waits({ record: aRun(), cluster: unreachable }, "cluster-unreachable", T0 + 99_999);
  });

  it("run on while a reorg hides their order, until the quote has long expired", () => {
    const last = T0 + 30 + REORG_WINDOW_SECONDS;
    waits({ ...running, chain: { kind: "absent", at: last }, terms: hired() }, "running");
    leaves({ ...running, chain: { kind: "absent", at: last + 1 }, terms: hired() }, "order-vanished");
  });

  it("end when their consumer stops them, and are told again if they do not", () => {
    const stop = { kind: "stop", cause: "consumer" } as const;
    acts({ ...running, record: aRun({ stopCause: "consumer" }) }, stop);
    const told = aRun({ stopCause: "consumer", stopSentAt: T0 + 20 });
    waits({ ...running, record: told }, "workers", T0 + 20 + STOP_RESEND_SECONDS - 1);
    acts({ ...running, record: told }, stop, T0 + 20 + STOP_RESEND_SECONDS);
    acts({ ...running, chain: hired({ fundedUntil: T0 + 900, endsAt: T0 + 900 }) }, stop, T0 + 900);
  });

  it("are told to hurry their save once nobody pays for it", () => {
    const record = aRun({ stopCause: "consumer", stopSentAt: T0 + 900 });
    const chain = hired({ fundedUntil: T0 + 905, endsAt: T0 + 905 });
    waits({ ...running, record, chain }, "workers", T0 + 904);
    acts({ ...running, record, chain }, { kind: "stop", cause: "consumer" }, T0 + 905);
    waits({ ...running, record: { ...record, stopSentAt: T0 + 905 }, chain }, "workers", T0 + 906);
  });

  it("end in time to hand over before the lease does", () =>
    acts(
      { ...running, chain: hired({ fundedUntil: T0 + DURATION, paidUntil: T0 + DURATION - 900 }) },
      { kind: "stop", cause: "time" },
      T0 + DURATION - 150,
    ));

  it("end with 10 minutes funded if a claim has shown that there is no more money", () => {
    const stop = { kind: "stop", cause: "money" } as const;
    const shortAt = T0 + PREPAID - 600;
    waits({ ...running, chain: hired({ paidUntil: shortAt - 1 }) }, "running", shortAt);
    acts({ ...running, chain: hired({ paidUntil: shortAt }) }, stop, shortAt);
  });

  it("end with 5 minutes funded if the chain stands still and takes no claim", () => {
    const blind = { ...running, chain: unknown, terms: hired() };
    waits(blind, "running", T0 + PREPAID - 301);
    acts(blind, { kind: "stop", cause: "money" }, T0 + PREPAID - 300);
  });
});

describe("a lost worker", () => {
  const checkpoint = aCheckpoint();
  const pending = (change: Parameters<typeof workers>[1] = {}) =>
    workers("pending", { attempt: 1, ...change });

  it("is awaited while the cluster replaces it", () => {
    waits({ record: aRun(), cluster: pending({ pendingFor: POD_REPLACEMENT_WAIT_SECONDS - 1 }) }, "workers");
    leaves(
      { record: aRun(), cluster: pending({ pendingFor: POD_REPLACEMENT_WAIT_SECONDS }) },
      "pod-lost",
      T0 + 20,
      "PodDeleted",
    );
  });

  it("ends the lease within a minute if the cluster has no machine for another", () => {
    const cluster = pending({ reason: "Unschedulable", pendingFor: UNSCHEDULABLE_WAIT_SECONDS });
    leaves({ record: aRun(), cluster }, "pod-lost", T0 + 20, "Unschedulable");
  });

  it("leaves a run that was stopped a result: what the others have written", () => {
    const record = aRun({ stopCause: "consumer", stopSentAt: T0 + 10 });
    const lost = (state: WorkerObservation["state"], pendingFor: number) =>
      pending({ workers: active(state, "lost"), pendingFor });
    waits({ record, cluster: lost("running", 99) }, "workers");
    waits({ record, cluster: lost("ended", AGENT_REPORT_TIMEOUT_SECONDS - 1) }, "workers");
    acts({ record, cluster: lost("ended", AGENT_REPORT_TIMEOUT_SECONDS) }, "seal");
    acts({ record, cluster: workers("ready", { attempt: 1, workers: active("ended", "waiting") }) }, "seal");
    const restarting = aRecord({ attempt: 2, stopCause: "consumer" });
    acts({ record: restarting, cluster: lost("ended", AGENT_REPORT_TIMEOUT_SECONDS) }, "seal");
  });

  it("does not hide that the money or the time of its run has ended", () => {
    const chain = hired({ fundedUntil: T0 + 900, endsAt: T0 + 900 });
    const stop = { kind: "stop", cause: "consumer" } as const;
    acts({ record: aRun(), chain, cluster: workers("ready", { attempt: 1 }) }, stop, T0 + 900);
    acts({ record: aRun(), chain, cluster: pending() }, stop, T0 + 900);
  });

  it("has a minute to answer after a stop: the daemon may just have started", () => {
    const record = aRun({ stopCause: "consumer" });
    waits({ record, cluster: pending({ pendingFor: UNSCHEDULABLE_WAIT_SECONDS - 1 }) }, "workers");
    acts({ record, cluster: pending({ pendingFor: UNSCHEDULABLE_WAIT_SECONDS }) }, "seal");
  });

  it("makes all commands start again once it is replaced", () =>
    acts({ record: aRun(), cluster: workers("ready", { attempt: 1 }) }, "restart"));

  it("is believed to be lost only when the agents had time to show the attempt", () => {
    waits({ record: aRun(), cluster: workers("ready") }, "workers", T0 + AGENT_REPORT_TIMEOUT_SECONDS - 1);
    acts({ record: aRun(), cluster: workers("ready") }, "restart", T0 + AGENT_REPORT_TIMEOUT_SECONDS);
  });

  it("has all pods made again if nothing of the lease is left", () => {
    waits({ record: aRun(), cluster: noWorkers(POD_LOST_AFTER_SECONDS - 1) }, "workers");
    acts({ record: aRun(), cluster: noWorkers(POD_LOST_AFTER_SECONDS) }, "restart");
    acts({ record: aRun(), cluster: workers("gone", { reason: "Evicted" }) }, "restart");
  });

  it("ends the lease after three attempts that led nowhere, or after a stop", () => {
    const cluster = workers("gone", { reason: "Evicted" });
    for (const change of [{ strikes: MAX_FAILED_RESTARTS }, { stopCause: "consumer" as const }])
      leaves({ record: aRun({ checkpoint, ...change }), cluster }, "pod-lost", T0 + 20, "Evicted");
  });

  it("delivers the last copies if it has filled its own storage", () => {
    for (const stage of ["gone", "pending", "ended"] as const) {
      const full = { workers: active(stage === "ended" ? "ended" : "lost"), diskFull: true };
      const cluster = workers(stage, { ...full, pendingFor: UNSCHEDULABLE_WAIT_SECONDS });
      const actionOf = (record: LeaseFacts["record"]) => planLease(facts({ record, cluster }), T0 + 20);
      assert.deepEqual(actionOf(aRun({ checkpoint })), {
        kind: "act",
        action: { kind: "stop", cause: "disk-full" },
      });
      const stopped = aRun({ checkpoint, stopCause: "disk-full", savedAttempt: 1 });
      assert.deepEqual(actionOf(stopped), { kind: "act", action: { kind: "seal" } });
    }
  });
});

describe("a run that can do with fewer workers", () => {
  const envelope = { ...aRun().envelope, workers: 3, minWorkers: 2 };
  const short = (pendingFor: number, change: Partial<ObservedLease> = {}) =>
    workers("pending", { attempt: 1, workers: active("ended", "lost", "ended"), pendingFor, ...change });
  /** Two of three go on, and the third is missing, or back. */
  const onTwo = (state: WorkerObservation["state"], pendingFor = 0) =>
    workers("running", { workers: [...active("running", "running"), { rank: 2, state }], pendingFor });

  it("goes on without a lost one if there is no room for another, or none comes soon", () => {
    acts({ record: aRun({ envelope }), cluster: short(SCALE_DOWN_DELAY_SECONDS) }, "save");
    const record = aRun({ envelope, savedAttempt: 1 });
    waits({ record, cluster: short(SCALE_DOWN_DELAY_SECONDS - 1) }, "workers");
    acts({ record, cluster: short(SCALE_DOWN_DELAY_SECONDS) }, "restart");
    acts({ record, cluster: short(FAST_SCALE_DOWN_DELAY_SECONDS, { reason: "Unschedulable" }) }, "restart");
    acts({ record: aRecord({ envelope, attempt: 2 }), cluster: short(SCALE_DOWN_DELAY_SECONDS) }, "run");
  });

  it("waits if too few are left, and begins with all that were sold", () => {
    const record = aRun({ envelope: { ...envelope, minWorkers: 3 } });
    waits({ record, cluster: short(SCALE_DOWN_DELAY_SECONDS) }, "workers");
    waits(
      { record: aRecord({ envelope }), cluster: short(SCALE_DOWN_DELAY_SECONDS, { attempt: 0 }) },
      "workers",
    );
  });

  it("takes a worker back from a fresh checkpoint", () => {
    const record = aRun({ envelope });
    waits({ record, cluster: onTwo("pending") }, "running");
    acts({ record, cluster: onTwo("waiting") }, "save");
    acts({ record: { ...record, savedAttempt: 1 }, cluster: onTwo("waiting") }, "restart");
  });

  it("ends after five minutes without the workers that are paid for", () => {
    const record = aRun({ envelope, savedAttempt: 1 });
    waits({ record, cluster: onTwo("pending", POD_REPLACEMENT_WAIT_SECONDS - 1) }, "running");
    leaves(
      { record, cluster: onTwo("pending", POD_REPLACEMENT_WAIT_SECONDS) },
      "pod-lost",
      T0 + 20,
      "PodDeleted",
    );
  });
});

describe("commands that have failed", () => {
  const failed = workers("ended", { end: anEnd(1) });
  const checkpoint = aCheckpoint();

  it("have their last checkpoint taken, and go on from there", () => {
    acts({ record: aRun({ checkpoint }), cluster: failed }, "save");
    acts({ record: aRun({ checkpoint, savedAttempt: 1 }), cluster: failed }, "restart");
  });

  it("have it taken after a stop too, even with exit code 0", () =>
    acts({ record: aRun({ stopCause: "cut-off" }), cluster: workers("ended", { end: anEnd(0) }) }, "save"));

  it("end the run if they made no new checkpoint, or failed soon each time", () => {
    for (const change of [
      { checkpoint: undefined },
      { resume: checkpoint.digest },
      { strikes: MAX_FAILED_RESTARTS },
    ])
      acts({ record: aRun({ checkpoint, savedAttempt: 1, ...change }), cluster: failed }, "seal");
  });

  it("start again from the checkpoint before, if they failed in the middle of a save", () => {
    const torn = { savedAttempt: 1, tornAttempt: 1 };
    acts({ record: aRun({ ...torn, checkpoint, resume: checkpoint.digest }), cluster: failed }, "restart");
    acts({ record: aRun({ ...torn, checkpoint: undefined }), cluster: failed }, "seal");
  });

  it("start again without any progress if they lacked an input that they had deleted", () => {
    const cluster = workers("ended", { end: anEnd(2, { awaitsInputs: true }) });
    acts({ record: aRun(), cluster }, "save");
    acts({ record: aRun({ savedAttempt: 1, strikes: MAX_FAILED_RESTARTS }), cluster }, "restart");
    acts({ record: aRun({ savedAttempt: 1, stopCause: "consumer" }), cluster }, "seal");
  });

  it("end the run if memory, time, money or the consumer ended them", () => {
    const record = aRun({ checkpoint, savedAttempt: 1 });
    for (const change of [{ outOfMemory: true }, { timeLimit: true }])
      acts({ record, cluster: workers("ended", { end: anEnd(137, change) }) }, "seal");
    acts({ record: { ...record, stopCause: "consumer" }, cluster: failed }, "seal");
    acts(
      { record, cluster: failed, chain: hired({ paidUntil: T0 + PREPAID - 600 }) },
      "seal",
      T0 + PREPAID - 600,
    );
  });
});

describe("commands that have ended", () => {
  const ended = workers("ended", { end: anEnd() });

  it("are sealed, also while the chain is away", () => {
    acts({ record: aRun(), cluster: ended }, "seal");
    acts({ record: aRun(), cluster: ended, chain: unknown }, "seal", T0 + 99_999);
  });

  it("wait for room on the disk, and are given up after an hour in which their output cannot be read", () => {
    waits({ record: aRun(), cluster: ended, node: aNode({ diskFull: true }) }, "disk-full");
    const endedFor = OUTPUT_READ_TIMEOUT_SECONDS;
    leaves({ record: aRun(), cluster: workers("ended", { end: anEnd(), endedFor }) }, "output-unreadable");
  });

  it("are completed on chain first, then free their machines at once", () => {
    const sealed = { record: aRun({ result }), cluster: ended };
    acts(sealed, "complete");
    acts({ ...sealed, node: aNode({ isCompleting: true }) }, "tearDown");
    acts({ ...sealed, chain: unknown }, "tearDown");
    const record = aRun({ result, steps: steps("hired", "started", "completed", "torn_down") });
    waits({ record, node: aNode({ isCompleting: true }) }, "mined");
    assert.deepEqual(planLease(facts({ record, chain: over }), T0), { kind: "done" });
  });

  it("are completed again if a reorg took the completion back", () => {
    const record = aRun({ result, steps: steps("hired", "started", "completed", "torn_down") });
    acts({ record }, "complete");
  });

  it("keep their finished pods for a look where that is wanted", () =>
    acts(
      {
        record: aRun({ result }),
        chain: over,
        cluster: ended,
        node: aNode({ keepFinishedPods: true }),
      },
      "release",
    ));

  it("have nothing signed while another daemon has the key", () =>
    waits({ record: aRun({ result }), node: aNode({ maySign: false }) }, "signing-stopped"));
});

describe("a replica whose lead has ended or is lost", () => {
  it("is stopped, whether it runs, misses a worker, or has not started", () => {
    for (const cause of ["lead-ended", "lead-lost"] as const)
      for (const given of [
        { record: aRun(), cluster: workers("running") },
        { record: aRun(), cluster: workers("pending") },
        { cluster: workers("ready") },
      ])
        acts({ ...given, node: aNode({ leadCause: cause }) }, { kind: "stop", cause });
  });

  it("is not restarted after a failure", () => {
    const record = aRun({ checkpoint: aCheckpoint(), savedAttempt: 1 });
    acts(
      { record, cluster: workers("ended", { end: anEnd(1) }), node: aNode({ leadCause: "lead-ended" }) },
      "seal",
    );
  });
});
