/** Fills the cache with what the tests on the stand-in driver would otherwise download. */
import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { join } from "node:path";
import { defaultCacheDir, prepareCluster, printProgress } from "@dekuper/kubernetes";
import { ensureCudaImage } from "../../devnet/light/src/images/cuda-torch.ts";
import { ensureLightImage } from "../../devnet/light/src/images/images.ts";
import { makeOnce } from "../../packages/kubernetes/src/build/make-once.ts";
import { chooseBuild, type TorchBuild } from "../../packages/kubernetes/src/cuda-torch/builds.ts";
import COMPILERS from "../../packages/kubernetes/src/cuda-torch/compilers.conda.json" with { type: "json" };
import PYTHON from "../../packages/kubernetes/src/cuda-torch/python.conda.json" with { type: "json" };
import { ensureWheels } from "../../packages/kubernetes/src/cuda-torch/wheels.ts";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { ensureTool } from "../../packages/kubernetes/src/tools/install.ts";
import { bundleCommand } from "../../packages/provision/src/checkout.ts";
import { ensureGeth } from "../../packages/provision/src/geth.ts";
import type { StandInCard } from "./driver/cards.ts";

const cache = { cacheDir: defaultCacheDir(), onProgress: printProgress() };
const env = { UV_HTTP_TIMEOUT: "180", UV_NO_CACHE: "1", ...process.env };

const buildFor = ({ capability }: StandInCard): TorchBuild =>
  chooseBuild({ cuda: "13.0", real: { capability } });

/** Returns the folder of the CUDA image that a light market installs for this card. */
export async function lightImageFor(card: StandInCard): Promise<string> {
  const { folder: base = assert.fail() } = await ensureLightImage("torch", cache);
  return (await ensureCudaImage(base, buildFor(card), cache)).folder ?? assert.fail();
}

/** The tests' labs have no Internet. */
export async function downloadForLab(card: StandInCard): Promise<void> {
  await bundleCommand(undefined);
  await prepareCluster({ ...cache, images: ["busybox", "torch", "dekuper"] });
  await ensureGeth();
  await ensureWheels(buildFor(card), await ensureTool(PYTHON, cache), cache);
  await ensureTool(COMPILERS, cache);
}

/** Returns the interpreter of an environment with this version of vLLM, which takes 9 GB. */
export async function ensureVllm(version: string): Promise<string> {
  const programs = join(await ensureTool(PYTHON, cache), "bin");
  const folder = join(cache.cacheDir, "tools", `vllm-${hash("sha256", programs + version).slice(0, 12)}`);
  await makeOnce(folder, { ...cache, lockFile: `${folder}.lock` }, async (draft, tell, scratch) => {
    tell("downloading vLLM");
    const uv = (...args: string[]) =>
      runCommand(join(programs, "uv"), args, { env: { ...env, TMPDIR: scratch } });
    await uv("venv", "--python", join(programs, "python3"), draft);
    await uv("pip", "install", "--python", draft, `vllm==${version}`);
  });
  return join(folder, "bin/python");
}
