import assert from "node:assert/strict";
import { it } from "node:test";
import { hasOnlySimulated, onlyModelOf } from "../../../features/run/simulated.ts";

it("a run's GPU counts as simulated only if it cannot be a real one", () => {
  const simulated = { gpus: 8, gpuModel: "H100", gpuMemoryMiB: 81_559, isSimulated: true };
  const real = { gpus: 1, gpuModel: "T4", gpuMemoryMiB: 15_360 };
  assert.deepEqual(
    ["H100", "40GB+", "T4", "", "A40"].map((wanted) => hasOnlySimulated([simulated, real], wanted)),
    [true, true, false, false, false],
  );
  assert.ok(hasOnlySimulated([simulated, { ...real, gpus: 0 }], ""));
});

it("names a run's GPU before its driver does, unless several models fit", () => {
  const machines = [
    { gpus: 8, gpuModel: "H100", gpuMemoryMiB: 81_920 },
    { gpus: 1, gpuModel: "T4", gpuMemoryMiB: 15_360 },
  ];
  assert.deepEqual([onlyModelOf(machines, "40GB+"), onlyModelOf(machines, "5GB+")], ["H100", undefined]);
});
