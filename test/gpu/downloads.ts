/** Fills the cache with what the tests on the stand-in driver would otherwise download. */
import { hash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { defaultCacheDir, prepareCluster, printProgress } from "@dekuper/kubernetes";
import { makeOnce } from "../../packages/kubernetes/src/build/make-once.ts";
import { chooseBuild } from "../../packages/kubernetes/src/cuda-torch/builds.ts";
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

/** Returns the folder of the torch that a market installs for this card. */
export async function wheelsFor({ capability }: StandInCard): Promise<string> {
  return ensureWheels(
    chooseBuild({ cuda: "13.0", real: { capability } }),
    await ensureTool(PYTHON, cache),
    cache,
  );
}

/** The tests' labs have no Internet. */
export async function downloadForLab(card: StandInCard): Promise<void> {
  await bundleCommand(undefined);
  await prepareCluster({ ...cache, images: ["busybox", "torch", "dekuper"] });
  await ensureGeth();
  await wheelsFor(card);
  await ensureTool(COMPILERS, cache);
}

/** `fill` gets the new folder, the folder with `python3` and `uv`, and one for scratch files. */
async function pythonTool(
  name: string,
  key: string,
  fill: (draft: string, programs: string, scratch: string) => Promise<unknown>,
): Promise<string> {
  const programs = join(await ensureTool(PYTHON, cache), "bin");
  const folder = join(cache.cacheDir, "tools", `${name}-${hash("sha256", programs + key).slice(0, 12)}`);
  return makeOnce(folder, { ...cache, lockFile: `${folder}.lock` }, async (draft, tell, scratch) => {
    tell(`downloading ${name}`);
    await fill(draft, programs, scratch);
  });
}

/** Returns a folder with the wheels that these requirements need in the torch image of Kubernetes. */
export const ensureWheelhouse = (requirements: string): Promise<string> =>
  pythonTool("wheelhouse", requirements, async (draft, programs, cwd) => {
    const python = join(programs, "python3");
    writeFileSync(join(cwd, "excluded.txt"), "torch\n");
    const compile = ["pip", "compile", "-", "--python", python, "--excludes=excluded.txt", "-o", "all.txt"];
    await runCommand(join(programs, "uv"), compile, { cwd, env, input: requirements });
    await runCommand(python, ["-m", "pip", "download", "--no-deps", "-r", "all.txt", "-d", draft], { cwd });
  });

/** Returns the interpreter of an environment with this version of vLLM, which takes 9 GB. */
export async function ensureVllm(version: string): Promise<string> {
  const folder = await pythonTool("vllm", version, async (draft, programs, scratch) => {
    const uv = (...args: string[]) =>
      runCommand(join(programs, "uv"), args, { env: { ...env, TMPDIR: scratch } });
    await uv("venv", "--python", join(programs, "python3"), draft);
    await uv("pip", "install", "--python", draft, `vllm==${version}`);
  });
  return join(folder, "bin/python");
}
