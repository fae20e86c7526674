import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DekuperError } from "@dekuper/protocol";
import type { LeaseObservation } from "../../src/cluster/driver.ts";
import { ClusterView, MIN_RELIST_INTERVAL_MS } from "../../src/leases/cluster-view.ts";
import { bytes32 } from "../storage/journal/builders.ts";

const never = new AbortController().signal;
const lease = { taskId: bytes32(2), index: 0 };

const seen = (change: Partial<LeaseObservation> = {}): LeaseObservation => ({
  ...lease,
  namespace: "dkp",
  stage: "ready",
  attempt: 0,
  workers: [],
  terminating: false,
  ...change,
});

/** A view over a cluster that counts how often it is listed. */
function aView(observe: () => Promise<readonly LeaseObservation[]> = async () => []) {
  const state = { lists: 0, now: 1_000_000 };
  const driver = {
    observe: () => {
      state.lists++;
      return observe();
    },
  };
  return { state, view: new ClusterView(driver, { now: () => state.now }) };
}

describe("the view of the cluster", () => {
  it("lists once while nothing changes, and again by the clock", async () => {
    const { state, view } = aView();
    for (let look = 0; look < 10; look++) await view.look(never);
    assert.equal(state.lists, 1);
    state.now += MIN_RELIST_INTERVAL_MS;
    await view.look(never);
    assert.equal(state.lists, 2);
  });

  it("lists again after a hint, also one that came while it listed", async () => {
    const { state, view } = aView(async () => {
      if (state.lists === 1) view.changed();
      return [];
    });
    for (let look = 0; look < 3; look++) await view.look(never);
    assert.equal(state.lists, 2);
  });

  it("counts for how long a lease is missing, by the lists and not by the time between them", async () => {
    let leases = [seen()];
    const { state, view } = aView(async () => leases);
    const missingFor = async () => {
      await view.look(never);
      const facts = view.factsOf(lease);
      return facts.isReachable ? facts.missingFor : undefined;
    };
    assert.equal(await missingFor(), 0);
    leases = [];
    state.now += MIN_RELIST_INTERVAL_MS - 1;
    assert.equal(await missingFor(), 0);
    state.now += 1;
    assert.equal(await missingFor(), 0);
    state.now += MIN_RELIST_INTERVAL_MS;
    assert.equal(await missingFor(), MIN_RELIST_INTERVAL_MS / 1000);
  });

  it("counts for how long commands have ended", async () => {
    const end = { exitCode: 0, finishedAt: 940, outOfMemory: false, timeLimit: false, rank: 0 };
    const { view } = aView(async () => [seen({ stage: "ended", end })]);
    await view.look(never);
    const facts = view.factsOf(lease);
    assert.equal(facts.isReachable && facts.endedFor, 60);
  });

  it("counts for how long workers are missing, and begins again once all were there", async () => {
    let stage: LeaseObservation["stage"] = "pending";
    const { state, view } = aView(async () => [seen({ stage })]);
    const pendingFor = async () => {
      state.now += MIN_RELIST_INTERVAL_MS;
      await view.look(never);
      const facts = view.factsOf(lease);
      return facts.isReachable && facts.pendingFor;
    };
    assert.deepEqual([await pendingFor(), await pendingFor()], [0, MIN_RELIST_INTERVAL_MS / 1000]);
    stage = "running";
    assert.equal(await pendingFor(), 0);
    stage = "pending";
    assert.equal(await pendingFor(), 0);
  });

  it("says nothing of a lease until it has looked again after the daemon's own step", async () => {
    const { view } = aView(async () => [seen()]);
    await view.look(never);
    assert.ok(view.factsOf(lease).isReachable);
    view.stepped(lease);
    assert.ok(!view.factsOf(lease).isReachable);
    await view.look(never);
    assert.ok(view.factsOf(lease).isReachable);
  });

  it("knows nothing, and asks again at once, while the API server does not answer", async () => {
    let isDown = true;
    const { state, view } = aView(async () => {
      if (isDown) throw new DekuperError("CLUSTER_UNREACHABLE", "It does not answer.");
      return [];
    });
    for (let look = 0; look < 2; look++) await view.look(never);
    assert.deepEqual([state.lists, view.leases, view.factsOf(lease).isReachable], [2, undefined, false]);
    isDown = false;
    await view.look(never);
    assert.deepEqual(view.leases, []);
  });
});

it("hints cause no list of the cluster, and a large cluster is listed less often", async () => {
  const listsInAMinute = async (size: number) => {
    let [now, lists] = [0, 0];
    const workers = Array.from({ length: size }, (_, rank) => ({ rank, state: "running" as const }));
    const lease = { taskId: "0x01", index: 0, namespace: "", attempt: 1, terminating: false } as const;
    const observe = async (_signal: AbortSignal, isCached?: boolean) => {
      if (!isCached) lists++;
      return [{ ...lease, stage: "running" as const, workers }];
    };
    const view = new ClusterView({ observe }, { now: () => now });
    for (; now < 60_000; now += 100) {
      view.changed();
      await view.look(new AbortController().signal);
    }
    return lists;
  };
  assert.deepEqual([await listsInAMinute(4), await listsInAMinute(128)], [12, 3]);
});
