import { ensureBinaries } from "./build/binaries.ts";
import { GPU_RECIPE } from "./build/binary-recipes.ts";
import { chooseDistribution, type DistributionOptions } from "./build/distribution.ts";
import type { CacheOptions } from "./build/make-once.ts";
import { ensureImage, type ImageName, type TaskImageName } from "./images/ensure-image.ts";
import { ensureImageStore } from "./images/image-store.ts";
import { cachedImages } from "./images/pull.ts";
import { shareProgress, silent } from "./progress.ts";
import type { ClusterSettings, ImageRegistry } from "./settings.ts";

export interface PrepareOptions extends CacheOptions, DistributionOptions {
  /** What pods may run; `pause`, `agent` and `node` are always there. `dekuper` takes the bundle that `cli/dist` has. */
  images: readonly TaskImageName[];
  /** A lab's images, which the cluster pulls when it starts. */
  registry?: ImageRegistry | undefined;
}

/** What a cluster takes from the cache. */
export type Prepared = Pick<
  ClusterSettings,
  "distribution" | "binDir" | "gpuBinDir" | "images" | "imageStore"
>;

/** Makes the programs and images of a cluster side by side, or finds them in the cache. The first failure ends all steps. */
export async function prepareCluster(options: PrepareOptions): Promise<Prepared> {
  const { cacheDir, onProgress = silent } = options;
  const distribution = chooseDistribution(options);
  const failed = new AbortController();
  const signal = AbortSignal.any([failed.signal, ...(options.signal ? [options.signal] : [])]);
  const withProgress = shareProgress(onProgress);
  const steps: Promise<unknown>[] = [];
  const step = <T>(make: (cache: CacheOptions) => Promise<T>): Promise<T> => {
    const made = withProgress((tell) => make({ cacheDir, signal, onProgress: tell }));
    steps.push(made.catch((error) => failed.abort(error)));
    return made;
  };
  const image = (name: ImageName) => step((cache) => ensureImage(name, cache));
  // Every store has `node`, so that clusters with and without `dekuper` share one.
  const [pause, others] = [
    image("pause"),
    [
      ...[...options.images.filter((name) => name !== "dekuper"), "node" as const].map(image),
      ...cachedImages(cacheDir, options.registry),
    ],
  ];
  const command = options.images.filter((name) => name === "dekuper").map(image);
  const binDir = step((cache) => ensureBinaries({ ...cache, distribution }));
  const agent = image("agent");
  // Go builds take turns.
  const gpuBinDir = step((cache) => agent.then(() => ensureBinaries({ ...cache, recipes: [GPU_RECIPE] })));
  // Agent and command are imported into each cluster when it starts: a change of their sources leaves the store as it is.
  const imageStore = step(async (cache) => {
    const [programs, ...images] = await Promise.all([binDir, pause, ...others]);
    return ensureImageStore({ ...cache, binDir: programs, images });
  });
  await Promise.all(steps);
  signal.throwIfAborted();
  const images = await Promise.all([pause, agent, ...others, ...command]);
  return {
    distribution,
    images,
    binDir: await binDir,
    gpuBinDir: await gpuBinDir,
    imageStore: await imageStore,
  };
}
