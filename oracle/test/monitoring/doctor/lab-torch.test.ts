import assert from "node:assert/strict";
import { it } from "node:test";
import { gpuSetOf } from "../../../src/cluster/gpu-verdicts.ts";
import { usesIncompatibleImage } from "../../../src/cluster/unfit-image.ts";
import { findingsAfterKernel } from "../../../src/monitoring/doctor/gpu-probe.ts";
import { tiny } from "../../task-spec.ts";

const TORCH = `lab.dekuper.internal/torch@sha256:${"a".repeat(64)}`;

function isRefused(labels: Record<string, string>, resources: object = {}, image = TORCH): boolean {
  const machine = {
    ...gpuSetOf({ metadata: { name: "gpu1", labels } }),
    gpus: 1,
    gpuModel: "L40S",
    memoryMiB: 4096,
  };
  const { unfit } = findingsAfterKernel(machine, TORCH);
  return usesIncompatibleImage(unfit, { image, resources: { ...tiny(1, 1), ...resources } });
}

it("refuses GPU tasks with a lab's torch, unless the cluster adds CUDA to it", () => {
  assert.deepEqual([isRefused({}), isRefused({ "dekuper.io/cuda-torch": "true" })], [true, false]);
});

it("still takes tasks without GPUs, with their own torch, or with another image", () => {
  const other = `example.org/torch@sha256:${"b".repeat(64)}`;
  assert.deepEqual(
    [isRefused({}, { gpus: 0 }), isRefused({}, { cuda: "13.0" }), isRefused({}, {}, other)],
    [false, false, false],
  );
});
