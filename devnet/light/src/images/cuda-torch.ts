/** The torch image's CUDA variant: hard links to its Python installation, with the wheels in place of conda's torch, and compilers. */
import { hash } from "node:crypto";
import { globSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type CacheOptions, makeOnce } from "../../../../packages/kubernetes/src/build/make-once.ts";
import type { TorchBuild } from "../../../../packages/kubernetes/src/cuda-torch/builds.ts";
import COMPILER_PINS from "../../../../packages/kubernetes/src/cuda-torch/compilers.conda.json" with {
  type: "json",
};
import {
  ensureWheels,
  linkInto,
  TORCH_ENTRIES,
} from "../../../../packages/kubernetes/src/cuda-torch/wheels.ts";
import { ensureTool } from "../../../../packages/kubernetes/src/tools/install.ts";
import type { LightImage } from "../settings.ts";
import { imageOf } from "./images.ts";

const SITE = "lib/python3.??/site-packages";
/** Triton and torch.compile need them at run time, and the machine's may be missing, or need files that pods do not see. */
const COMPILERS = "compilers";

/** `prefix` is the folder of the torch image. */
export async function ensureCudaImage(
  prefix: string,
  build: TorchBuild,
  options: CacheOptions,
): Promise<LightImage> {
  const wheels = await ensureWheels(build, prefix, options);
  const compilers = await ensureTool(COMPILER_PINS, options);
  // The wheels would load the machine's C++ library, which may be too old for conda's packages that are imported after them.
  const preload = `import ctypes; ctypes.CDLL(${JSON.stringify(join(prefix, "lib/libstdc++.so.6"))})\n`;
  const folder = `${wheels}-image-${hash("sha256", preload + compilers).slice(0, 8)}`;
  await makeOnce(folder, { ...options, lockFile: `${folder}.lock` }, async (draft) => {
    await linkInto(prefix, draft);
    await linkInto(compilers, join(draft, COMPILERS));
    for (const path of condaTorchIn(draft)) rmSync(join(draft, path), { recursive: true, force: true });
    for (const site of globSync(SITE, { cwd: draft })) {
      await linkInto(wheels, join(draft, site));
      writeFileSync(join(draft, site, "conda-libstdcxx.pth"), preload);
    }
  });
  return { ...imageOf("torch-cuda", folder), prefix, isPython: true, morePrograms: `${COMPILERS}/bin` };
}

/** Its libraries have the names of the wheels' own, so they must go too. `torchrun` works with any torch. */
function condaTorchIn(cwd: string): string[] {
  const records = globSync("conda-meta/{libtorch,pytorch,torchvision}-*.json", { cwd });
  const files = records.flatMap((path): string[] => JSON.parse(readFileSync(join(cwd, path), "utf8")).files);
  return [
    ...globSync(`${SITE}/${TORCH_ENTRIES}`, { cwd }),
    ...records,
    ...files.filter((path) => path !== "bin/torchrun"),
  ];
}
