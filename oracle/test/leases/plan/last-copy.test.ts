import assert from "node:assert/strict";
import { it } from "node:test";
import type { LeaseEnd } from "../../../src/cluster/driver.ts";
import { isEvictionNear } from "../../../src/leases/plan/last-copy.ts";

it("an eviction is near if the machine is taken back or the pod is going, but not at an ordinary stop", () => {
  const calm = { terminating: false };
  for (const stopCause of ["consumer", "time", "money", "idle", "moved"] as const)
    assert.equal(isEvictionNear({ stopCause }, calm), false, stopCause);
  for (const stopCause of ["preempted", "drained", "disk-full"] as const)
    assert.equal(isEvictionNear({ stopCause }, calm), true, stopCause);
  assert.equal(isEvictionNear({}, calm), false);
  for (const seen of [{ terminating: true }, { isPreempted: true }, { end: { isEvicted: true } as LeaseEnd }])
    assert.equal(isEvictionNear({}, { ...calm, ...seen }), true);
});
