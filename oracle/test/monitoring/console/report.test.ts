import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { reportOf } from "../../../src/monitoring/console/report.ts";
import { Health, SUGGESTED_FIXES } from "../../../src/offers/availability/health.ts";

const health = Object.assign(new Health(Date), {
  isRegistered: true,
  isChainReadable: true,
  drain: { by: 7 },
});
const facts = {
  health,
  formerKeys: [],
  gpusInUse: [],
  leases: [],
  unfetched: { count: 0, until: 0 },
  volumes: { count: 0, until: 0 },
  rates: { gpuHour: 0n, vCpuHour: 1n, gpus: { H100: 5n } },
};
const h100 = { gpus: 8, gpuModel: "H100", vCpus: 64, memoryMiB: 1, storageMiB: 1, count: 1 };

describe("a node's report to its owner", () => {
  it("warns about settings that are not in effect", () => {
    const stale = Object.assign(new Health(Date), { configWarnings: [{ words: "a", hint: "b" }] });
    const { warnings } = reportOf({ ...facts, health: stale, cluster: undefined });
    assert.deepEqual(warnings, [{ cause: "a", remedy: "b" }]);
  });

  it("names each fault with its remedy, and counts no GPUs while the cluster is unreachable", () => {
    const report = reportOf({ ...facts, formerKeys: [{ words: "a\u001bb", hint: "c" }], cluster: undefined });
    assert.deepEqual(
      report.problems.map(({ remedy }) => remedy),
      [SUGGESTED_FIXES["cluster-unreachable"]],
    );
    assert.deepEqual(report.warnings, [{ cause: "a b", remedy: "c" }]);
    assert.deepEqual([report.drain, report.gpus, report.machines], [{ by: 7 }, undefined, undefined]);
  });

  it("counts the GPUs that are in use outside Kubernetes, and names their machines", () => {
    const cluster = { machines: [h100], free: [] };
    const { gpus, warnings } = reportOf({ ...facts, cluster, gpusInUse: ["a", "a", "b"] });
    assert.deepEqual(gpus?.withheld, { "in-use": 3 });
    assert.equal(warnings[0]?.cause, "GPUs of a and b are in use outside Kubernetes");
  });

  it("says why idle GPUs are not for sale", () => {
    const l4 = { ...h100, gpus: 2, gpuModel: "L4" };
    const failed = { ...h100, gpus: 0, withheld: { gpus: 8, state: "failed" } } as const;
    const cluster = { machines: [{ ...h100, count: 2 }, l4], free: [{ ...h100, gpus: 5 }, failed, l4] };
    const { gpus, machines } = reportOf({ ...facts, cluster });
    assert.deepEqual(gpus, { total: 18, rented: 0, free: 5, withheld: { failed: 8, unpriced: 2 } });
    assert.deepEqual(
      machines?.map(({ gpuHour }) => gpuHour),
      [5n, 0n],
    );
  });
});
