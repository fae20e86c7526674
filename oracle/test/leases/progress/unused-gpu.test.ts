import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { WorkerStats } from "@dekuper/protocol";
import { type Usage, withStats } from "@dekuper/protocol";
import { capacityOf } from "../../../src/cluster/capacity.ts";
import { SIMULATED_GPUS_LABEL } from "../../../src/cluster/gpu-verdicts.ts";
import { isGpuUnused } from "../../../src/leases/progress/unused-gpu.ts";
import { Capacity } from "../../../src/offers/capacity.ts";

const IDLE = { name: "NVIDIA H100", loadPercent: 0, memoryBytes: 2 ** 20, memoryLimitBytes: 80 * 2 ** 30 };
const BUSY = { ...IDLE, loadPercent: 3 };

/** Judges an attempt that starts at second 100, and whose steps advance for `seconds` from second 200 on. */
function judge(seconds: number, gpusAt: (at: number) => WorkerStats["gpus"]): boolean {
  let usage: Usage = { samples: [] };
  for (let at = 10; at <= 1_000; at += 10) usage = withStats(usage, { at, gpus: gpusAt(at) }, at);
  const steps = { first: 0, firstAt: 200, last: seconds, lastAt: 200 + seconds, stalled: 0 };
  return isGpuUnused(usage, { attempt: 2, from: 100, ...(seconds > 0 && { steps }) });
}

describe("a GPU counts as unused", () => {
  it("after a minute of steps with empty memory, or ten minutes without load", () => {
    assert.deepEqual(
      [0, 50, 60].map((seconds) => judge(seconds, () => [IDLE])),
      [false, false, true],
    );
    const allocated = [{ ...IDLE, memoryBytes: 2 ** 29 }];
    assert.deepEqual(
      [590, 600].map((seconds) => judge(seconds, () => allocated)),
      [false, true],
    );
  });

  it("unless any GPU has had load in this attempt", () => {
    const withLoadAt = (time: number): boolean => judge(600, (at) => [IDLE, at === time ? BUSY : IDLE]);
    assert.deepEqual([50, 150, 500, 900].map(withLoadAt), [true, false, false, false]);
  });

  it("only if the driver reports its figures", () => {
    for (const gpus of [undefined, [], [{ ...IDLE, memoryBytes: 0, memoryLimitBytes: 0 }]])
      assert.ok(!judge(600, (at) => (at === 300 ? [IDLE] : gpus)));
  });
});

it("a node knows that its GPUs are simulated, even if it does not test them", async (t) => {
  for (const isSimulated of [true, false]) {
    const nodes = [{ metadata: { labels: { [SIMULATED_GPUS_LABEL]: `${isSimulated}` } } }];
    const driver = { capacity: async () => capacityOf(nodes, [], "container") };
    const capacity = new Capacity({ driver, journal: { live: () => [] }, seen: () => [], clock: Date });
    await capacity.read(t.signal);
    assert.equal(capacity.hasSimulatedGpus, isSimulated);
  }
});
