import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../machine/command.ts";
import { type DebianOptions, type DebianPin, ensureDebianPackage } from "../tools/debian.ts";
import { CONTAINERD_RECIPE } from "./binary-recipes.ts";
import { type CacheOptions, makeOnce } from "./make-once.ts";

/** From Debian testing, because Debian 13's is too old for user namespaces. It needs glibc 2.34. */
const CONTAINERD: DebianPin = {
  path: "pool/main/c/containerd/containerd_2.1.9+ds1-5",
  sha256: { amd64: "2dda86ce7033fd612fc50e136679d8174ccad680eb29cd4611e0d2a1b84cf591" },
};

/**
 * Returns a folder with containerd's programs: Debian's, or those of `build` if the archive has dropped the pinned version or
 * this machine cannot run it. The cache keeps the choice, so later starts need no network.
 */
export function ensureContainerd(
  options: DebianOptions,
  build: (options: CacheOptions) => Promise<string>,
  pin: DebianPin = CONTAINERD,
): Promise<string> {
  const folder = join(options.cacheDir, "kubernetes", "binaries", `runtime-${pin.sha256.amd64.slice(0, 12)}`);
  return makeOnce(folder, { ...options, lockFile: `${folder}.lock` }, async (draft, tell) => {
    const programs = await unpack(pin, { ...options, onProgress: tell }).catch((error: Error) => {
      options.signal?.throwIfAborted();
      const reason = error.message.replace(/\s+/g, " ");
      return build({ ...options, onProgress: (line) => tell(`${line} (${reason})`) });
    });
    for (const name of CONTAINERD_RECIPE.programs) symlinkSync(join(programs, name), join(draft, name));
  });
}

async function unpack(pin: DebianPin, options: DebianOptions): Promise<string> {
  const programs = join(await ensureDebianPackage(pin, options), "usr", "bin");
  await runCommand(join(programs, "containerd"), ["--version"]);
  return programs;
}
