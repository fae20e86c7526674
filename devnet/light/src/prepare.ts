import { join } from "node:path";
import { ensureBinaries } from "../../../packages/kubernetes/src/build/binaries.ts";
import { type BinaryRecipe, GPU_RECIPE } from "../../../packages/kubernetes/src/build/binary-recipes.ts";
import type { CacheOptions } from "../../../packages/kubernetes/src/build/make-once.ts";
import { KubernetesError } from "../../../packages/kubernetes/src/errors.ts";
import { PROGRAMS } from "../../../packages/kubernetes/src/images/agent-layer.ts";
import type { TaskImageName } from "../../../packages/kubernetes/src/images/ensure-image.ts";
import { runCommand } from "../../../packages/kubernetes/src/machine/command.ts";
import { shareProgress, silent } from "../../../packages/kubernetes/src/progress.ts";
import { ensureTool } from "../../../packages/kubernetes/src/tools/install.ts";
import { hasUserNamespaces } from "../../../packages/machine/check.mjs";
import { ensureLightImage } from "./images/images.ts";
import BUBBLEWRAP from "./pods/bubblewrap.conda.json" with { type: "json" };
import { removeTree } from "./pods/files.ts";
import { overlayArguments, SANDBOX } from "./pods/in-namespaces.ts";
import { LeaseNetwork } from "./pods/network.ts";
import { makePodsDir } from "./pods/scratch.ts";
import type { Isolation, Toolchain } from "./settings.ts";

/** With the agent's compiler flags, so that the standard library is compiled only once. */
const recipeOf = (name: string, moduleDir: string, path: string): BinaryRecipe => ({
  ...PROGRAMS,
  name,
  moduleDir,
  packages: [path],
  programs: [name],
});
const NVIDIA_SMI = recipeOf("nvidia-smi", GPU_RECIPE.moduleDir, "./cmd/nvidia-smi");
const PODNET = recipeOf("podnet", join(import.meta.dirname, "../podnet"), ".");

/** Returns the isolation to try. It installs nothing. Throws `SETTING_INVALID`. */
export function preferredIsolation({ DEKUPER_LIGHT_ISOLATION: setting } = process.env): Isolation {
  if (!setting) return hasUserNamespaces() ? "namespaces" : "processes";
  if (setting === "none") return "processes";
  throw new KubernetesError("SETTING_INVALID", `DEKUPER_LIGHT_ISOLATION: got ${setting}, expected none.`, {
    hint: "Unset it to use namespaces where they are allowed.",
  });
}

export interface PrepareOptions extends CacheOptions {
  readonly images: readonly TaskImageName[];
  readonly isolation: Isolation;
  /** Called if pods cannot start in namespaces after all. They are plain processes then. */
  readonly onFallback: (reason: string) => void;
}

/** Installs and builds what a light cluster needs, side by side, or finds it in the cache. The first failure ends all steps. */
export async function prepareLightCluster(options: PrepareOptions): Promise<Toolchain> {
  const failed = new AbortController();
  const signal = AbortSignal.any([failed.signal, ...(options.signal ? [options.signal] : [])]);
  const withProgress = shareProgress(options.onProgress ?? silent);
  const step = <T>(make: (cache: CacheOptions) => Promise<T>): Promise<T> =>
    withProgress((onProgress) => make({ cacheDir: options.cacheDir, signal, onProgress }));
  const hasNamespaces = options.isolation === "namespaces";
  const recipes = [PROGRAMS, NVIDIA_SMI, ...(hasNamespaces ? [PODNET] : [])];
  const [programs, sandboxPrefix, ...images] = await Promise.all([
    step((cache) => ensureBinaries({ ...cache, recipes })),
    hasNamespaces && step((cache) => ensureTool(BUBBLEWRAP, cache)),
    ...["agent" as const, ...options.images].map((name) => step((cache) => ensureLightImage(name, cache))),
  ]).finally(() => failed.abort());
  if (sandboxPrefix) {
    const bubblewrap = join(sandboxPrefix, "bin/bwrap");
    try {
      await trySandbox(programs, bubblewrap);
      return { isolation: "namespaces", programs, bubblewrap, images };
    } catch (error) {
      options.signal?.throwIfAborted();
      options.onFallback(String((error as KubernetesError).details?.said ?? (error as Error).message));
    }
  }
  return { isolation: "processes", programs, images };
}

/** A kernel may allow namespaces, and still lack bridges, or refuse an overlay as before Linux 5.11. */
async function trySandbox(programs: string, bubblewrap: string): Promise<void> {
  await using cleanUp = new AsyncDisposableStack();
  const dir = cleanUp.adopt(await makePodsDir(), removeTree);
  const network = cleanUp.adopt(new LeaseNetwork({ programs }), (opened) => opened.close());
  const address = await network.claimAddress("worker", cleanUp);
  const [program = "", ...args] = await network.attach(address, dir, cleanUp);
  await runCommand(program, [
    ...args,
    bubblewrap,
    ...SANDBOX,
    ...(await overlayArguments(programs, dir)),
    "/bin/true",
  ]);
}
