import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { BUILDS, chooseBuild, lockFileOf } from "../../src/cuda-torch/builds.ts";
import { CudaTorchGate } from "../../src/cuda-torch/gate.ts";
import type { Gpus } from "../../src/settings.ts";

const gpusOf = (capability: number, cuda: string): Gpus => ({ cuda, real: { capability } }) as Gpus;

for (const [card, capability, driver, built] of [
  ["a GTX 1080", 6.1, "13.0", "12.6"],
  ["a V100", 7, "13.0", "12.8"],
  ["a T4", 7.5, "13.0", "13.2"],
  ["an RTX 4090", 8.9, "12.2", "12.8"],
  ["an RTX 5090", 12, "12.8", "12.8"],
  ["an RTX 5090", 12, "14.0", "13.2"],
] as const)
  it(`${card} with a driver for CUDA ${driver} gets a torch for CUDA ${built}`, () => {
    assert.equal(chooseBuild(gpusOf(capability, driver), "x64").cuda, built);
  });

it("without a fitting torch, the error names the driver to install, or the card's age", () => {
  assert.throws(() => chooseBuild(gpusOf(8.6, "11.8"), "x64"), /Install NVIDIA's driver 525 or newer/);
  assert.throws(() => chooseBuild(gpusOf(9, "12.8"), "arm64"), /Install NVIDIA's driver 580 or newer/);
  assert.throws(() => chooseBuild(gpusOf(3.7, "11.4"), "x64"), /compute capability 3\.7/);
});

it("each build's requirements pin its torch, torchvision and CUDA", () => {
  for (const build of BUILDS)
    for (const pin of [
      `torch==${build.torch} `,
      `torchvision==${build.torchvision} `,
      `nvidia-cuda-runtime(-cu12)?==${build.cuda}`,
    ])
      assert.match(readFileSync(lockFileOf(build), "utf8"), new RegExp(`^${pin}`, "m"));
});

it("pods share one install and its failure, and a later pod starts another", async (t) => {
  t.mock.method(console, "error", () => undefined);
  const installs: PromiseWithResolvers<string>[] = [];
  const gate = new CudaTorchGate(gpusOf(9, "13.0"), (_, tell) => {
    const install = Promise.withResolvers<string>();
    installs.push(install);
    tell("1 GB");
    return install.promise;
  });
  const waiting = gate.updateFor({ own: "kept" })?.annotations;
  assert.match(waiting?.["dekuper.io/image-progress"] ?? "", /^Installing PyTorch .*: 1 GB\.$/);
  assert.equal(gate.updateFor(waiting), undefined);
  assert.equal(gate.updateFor()?.image, undefined);

  installs[0]?.reject(
    new Error("error: Failed to fetch torch\n  cause: retried\n  cause: Connection refused"),
  );
  await settle();
  const failed = gate.updateFor(waiting)?.annotations;
  assert.match(failed?.["dekuper.io/image-error"] ?? "", /^installing PyTorch failed: Connection refused$/);
  assert.equal(gate.updateFor(failed), undefined);
  assert.equal(installs.length, 1);

  const later = gate.updateFor({ own: "kept" })?.annotations;
  installs[1]?.resolve("cuda");
  await settle();
  assert.deepEqual(gate.updateFor(later), { image: "cuda", annotations: { own: "kept" } });
  assert.equal(gate.updateFor()?.image, "cuda");
});
