/** Fills the cache for a light cluster: `node prepare-main.ts [torch]`. */
import { defaultCacheDir } from "../../../packages/kubernetes/src/layout.ts";
import { printProgress } from "../../../packages/kubernetes/src/progress.ts";
import { preferredIsolation, prepareLightCluster } from "./prepare.ts";

await prepareLightCluster({
  cacheDir: defaultCacheDir(),
  images: process.argv.includes("torch") ? ["torch"] : [],
  isolation: preferredIsolation(),
  onProgress: printProgress(),
  onFallback: (reason) => console.error(`Pods cannot start in namespaces: ${reason}`),
});
