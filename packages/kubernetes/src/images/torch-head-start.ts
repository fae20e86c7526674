/**
 * Builds the first torch layer of a cache. It is the longest step of a first start, so set-up runs this program during `npm ci`.
 * It must therefore import no npm package. If it fails, the start repeats the build and reports the cause.
 */
import { globSync } from "node:fs";
import { defaultCacheDir } from "../layout.ts";
import { ensureTorchLayer } from "./torch-layer.ts";

const interrupted = new AbortController();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => interrupted.abort());

const cacheDir = defaultCacheDir();
if (globSync("kubernetes/images/torch-*/image.json", { cwd: cacheDir }).length === 0)
  await ensureTorchLayer({ cacheDir, signal: interrupted.signal });
