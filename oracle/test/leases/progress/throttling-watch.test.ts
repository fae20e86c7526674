import assert from "node:assert/strict";
import { it, type TestContext } from "node:test";
import { describeThrottling, throttlingOf } from "@dekuper/protocol";
import type { WorkerObservation } from "../../../src/cluster/observation.ts";
import { ThrottlingWatch } from "../../../src/leases/progress/throttling-watch.ts";
import { aLease } from "../../storage/journal/builders.ts";

const GPU = { name: "NVIDIA H100", loadPercent: 99, memoryBytes: 1, memoryLimitBytes: 2 };

function aWatchedLease(t: TestContext, length: number) {
  const lease = aLease();
  const hot = new Set<number>();
  const workers = Array.from(
    { length },
    (_, rank): WorkerObservation => ({ rank, state: "running", podUid: `pod-${rank}`, machine: "desk" }),
  );
  const statsOf = (rank: number) => ({ at: 0, gpus: [{ ...GPU, isThermallyThrottled: hot.has(rank) }] });
  const watch = new ThrottlingWatch({
    driver: { stats: async (_, rank) => statsOf(rank) },
    cluster: { find: () => ({ workers }) },
    log: { warn: () => undefined },
  });
  const ranksAfter = async (samples: number): Promise<number[]> => {
    for (let taken = 0; taken < samples; taken++) await watch.sample(lease, 0, statsOf(0), t.signal);
    return watch.of(lease).map(({ rank }) => rank);
  };
  return { watch, hot, workers, ranksAfter };
}

it("reports throttling that begins mid-run after two samples, until the GPU cools or its pod goes", async (t) => {
  const { watch, hot, workers, ranksAfter } = aWatchedLease(t, 3);
  assert.deepEqual(await ranksAfter(2), []);
  hot.add(0).add(2);
  assert.deepEqual([await ranksAfter(1), await ranksAfter(1)], [[], [0, 2]]);
  assert.deepEqual(watch.byMachine(), [{ machine: "desk", cause: "thermal", gpus: 2 }]);
  hot.delete(0);
  assert.deepEqual(await ranksAfter(1), [2]);
  workers.pop();
  assert.deepEqual([await ranksAfter(0), watch.byMachine()], [[], []]);
});

it("reaches the last of 64 workers in turn", async (t) => {
  const { hot, ranksAfter } = aWatchedLease(t, 64);
  hot.add(63);
  assert.deepEqual([await ranksAfter(7), await ranksAfter(1)], [[], [63]]);
});

it("counts a power limit below 90% of the default, but no raised or unknown one", () => {
  const gpus = [405, 600, undefined, 404, 250].map((powerLimitWatts) => ({
    powerLimitWatts,
    defaultPowerLimitWatts: 450,
  }));
  assert.deepEqual(
    throttlingOf([...gpus, { powerLimitWatts: 35 }]).map((found) => describeThrottling(found, "desk")),
    ["2 GPUs of desk are limited to as little as 250 W of their default 450 W"],
  );
});
