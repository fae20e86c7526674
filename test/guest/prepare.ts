/** Installs and builds what the guests boot, unless the cache has it. */
import { join } from "node:path";
import { defaultCacheDir, printProgress } from "@dekuper/kubernetes";
import { installSystemPackages } from "../../packages/machine/apt.mjs";
import { ensureSystem } from "./systems.ts";
import { ensureUserModeLinux } from "./uml.ts";

await installSystemPackages(join(import.meta.dirname, "debian-packages.txt"));
const cache = () => ({ cacheDir: defaultCacheDir(), onProgress: printProgress() });
await Promise.all([ensureUserModeLinux(cache()), ensureSystem(12, cache()), ensureSystem(13, cache())]);
