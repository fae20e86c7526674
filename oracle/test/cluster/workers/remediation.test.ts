import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { AgentConnection } from "../../../src/cluster/agents/agent-link.ts";
import type { AgentReachability } from "../../../src/cluster/agents/direct-route.ts";
import {
  DISCONNECTED_WORKER_TIMEOUT_MS,
  SILENT_WORKER_TIMEOUT_MS,
  UNREACHABLE_WORKER_TIMEOUT_MS,
  WorkerLivenessMonitor,
} from "../../../src/cluster/workers/liveness.ts";
import { type LeaseObjects, workersOf } from "../../../src/cluster/workers/observe.ts";
import { planRemediation } from "../../../src/cluster/workers/remediation.ts";
import { aJob, aLease, aPod, atEnd, atWait, atWork, saying, terminated } from "../builders.ts";

const deleted = { deletionTimestamp: "2026-01-01T00:01:00Z" };

/** Ranks of workers to stop, and uids of pods to replace and to trust. */
function care(lease: LeaseObjects, ...states: Parameters<typeof saying>) {
  const { toStop, toReplace, toTrust } = planRemediation(lease, saying(...states));
  const uids = (pods: readonly ReturnType<typeof aPod>[]) => pods.map(({ metadata }) => metadata?.uid);
  return [toStop.map(({ rank }) => rank), uids(toReplace), uids(toTrust)];
}

describe("the workers of a lease", () => {
  const three = aLease([aPod(0), aPod(1), aPod(2)]);

  it("are left alone while all is well", () => {
    assert.deepEqual(care(three, atWait, atWait, atWait), [[], [], []]);
    assert.deepEqual(care(three, atWork(), atEnd(), atWork()), [[], [], []]);
    assert.deepEqual(care(three, atWork(2), atWork(2), atEnd({ exitCode: 1 })), [[], [], []], "it starts");
  });

  it("end when one of them fails", () => {
    assert.deepEqual(care(three, atWork(), atEnd({ exitCode: 1 }), atWork())[0], [0, 2]);
  });

  it("end when one of them is lost, and not because another one is slow to start", () => {
    assert.deepEqual(care(aLease([aPod(0), aPod(1, {}, {}, deleted)]), atWork(), atWork())[0], [0]);
    assert.deepEqual(care(three, atWork(), atWait, atWait)[0], []);
  });

  it("go on if one is missing that takes no part", () => {
    const onTwo = { ...atWork(2), workers: [0, 2] };
    assert.deepEqual(
      care(aLease([aPod(0), aPod(1, {}, {}, deleted), aPod(2)]), onTwo, undefined, onTwo)[0],
      [],
    );
    assert.deepEqual(
      care(aLease([aPod(0), aPod(1), aPod(2, {}, {}, deleted)]), onTwo, atWait, onTwo)[0],
      [0],
    );
  });

  it("get a new pod for one whose agent has ended, or whose container died before its command", () => {
    const broken = aLease([aPod(0, { helper: terminated(137) }), aPod(1)]);
    assert.deepEqual(care(broken, atWork(), atWork()), [[1], ["pod-0"], []]);
    const dead = atEnd({ attempt: 0, reason: "killed", ready: false });
    assert.deepEqual(care(three, atWait, dead, atWait)[1], ["pod-1"]);
  });

  it("are replaced without delay if they have worked before", () => {
    const finalizers = ["batch.kubernetes.io/job-tracking"];
    const lease = aLease([aPod(0, {}, {}, { finalizers }), aPod(1, {}, {}, { finalizers })]);
    assert.deepEqual(care(lease, atWait, undefined)[2], ["pod-0"]);
  });

  it("need nothing once the lease is released", () => {
    const lease = { ...three, job: aJob(3, { suspend: true }) };
    assert.deepEqual(care(lease, atWork(), atEnd({ exitCode: 1 }), atWork()), [[], [], []]);
  });
});

describe("a worker that the daemon does not reach", () => {
  const silent = () => Promise.reject(new Error("silent"));

  /** Beats once a second until the worker with rank 1 is lost. Returns the seconds. */
  async function secondsUntilLost(
    answer: () => Promise<unknown>,
    { isClusterReachable = true, direct = "unknown" as AgentReachability } = {},
  ) {
    let now = 0;
    const links = new Map([
      ["pod-0", { isConnected: true, heardAt: Number.POSITIVE_INFINITY, ask: answer }],
      ["pod-1", { isConnected: false, heardAt: 0, direct: { reach: async () => direct } }],
    ]) as unknown as Map<string, AgentConnection>;
    const liveness = new WorkerLivenessMonitor({ linkTo: (uid) => links.get(uid) }, () => now);
    const workers = workersOf(aLease([aPod(0), aPod(1)]), saying(atWork(), atWork()));
    for (; now < 600_000; now += 1000)
      if ((await liveness.lost(workers, isClusterReachable)).length > 0) return now / 1000;
    return Number.POSITIVE_INFINITY;
  }

  it("is lost after ten seconds if another worker does not reach it either", async () => {
    assert.equal(
      await secondsUntilLost(async () => ({ reached: false })),
      UNREACHABLE_WORKER_TIMEOUT_MS / 1000,
    );
  });

  it("is kept for minutes while another worker reaches it, but not for ever", async () => {
    assert.equal(
      await secondsUntilLost(async () => ({ reached: true })),
      DISCONNECTED_WORKER_TIMEOUT_MS / 1000,
    );
  });

  it("gets more time if no other worker answers: its kubelet may only start again", async () => {
    assert.equal(await secondsUntilLost(silent), SILENT_WORKER_TIMEOUT_MS / 1000);
  });

  it("gets more time if its machine still accepts connections, although it is too slow for another worker", async () => {
    assert.equal(
      await secondsUntilLost(async () => ({ reached: false }), { direct: "busy" }),
      SILENT_WORKER_TIMEOUT_MS / 1000,
    );
  });

  it("needs no other worker where the daemon has a direct way to it", async () => {
    assert.equal(
      await secondsUntilLost(silent, { direct: "not reached" }),
      UNREACHABLE_WORKER_TIMEOUT_MS / 1000,
    );
    assert.equal(
      await secondsUntilLost(silent, { direct: "reached" }),
      DISCONNECTED_WORKER_TIMEOUT_MS / 1000,
    );
  });

  it("is not lost while the API server is away", async () => {
    const seconds = await secondsUntilLost(async () => ({ reached: false }), { isClusterReachable: false });
    assert.equal(seconds, Number.POSITIVE_INFINITY);
  });
});
