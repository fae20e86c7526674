import { createHash } from "node:crypto";
import { join } from "node:path";
import {
  buildAgent,
  clusterLayout,
  type Distribution,
  defaultCacheDir,
  describeGpus,
  type Gpus,
  offerRealGpus,
  prepareCluster,
  startCluster,
  stopCluster,
  type TaskImageName,
  tellEachSecond,
} from "@dekuper/kubernetes";
import {
  type Isolation,
  isLightCluster,
  preferredIsolation,
  prepareLightCluster,
  startLightCluster,
  stopLightCluster,
} from "@dekuper/light-cluster";
import { DekuperError, LOCAL_MARKET } from "@dekuper/protocol";
import { bundleCommand } from "@dekuper/provision/checkout";
import type { Progress } from "@dekuper/provision/progress";
import { tryCluster } from "@dekuper/provision/trial";
import { userNamespaceRestriction } from "../../../packages/machine/check.mjs";
import { gpusOfProvider } from "./gpus.ts";
import { describeMode, type MarketMode } from "./mode.ts";
import type { NetworkState } from "./state.ts";

/** Which clusters a local network has. */
export interface ClusterOptions {
  readonly state: NetworkState;
  readonly progress: Progress;
  /** Whether the clusters are Kubernetes or light ones. Default: `kubernetes`. */
  readonly mode?: MarketMode | undefined;
  /** For light clusters. Default: namespaces where they work. */
  readonly isolation?: Isolation | undefined;
  /** How many providers with an embedded cluster each. Default: 2. */
  readonly providers?: number;
  /** How many machines each embedded cluster has. Only the first has GPUs. Default: 1. */
  readonly machines?: number;
  /** Images to have on the embedded clusters. With `dekuper`, tasks can reach the market too. Default: busybox. */
  readonly images?: readonly TaskImageName[];
  /** Where the embedded clusters get Kubernetes. Default: `DEKUPER_KUBERNETES`, else conda-forge on amd64. */
  readonly distribution?: Distribution | undefined;
  /** For the embedded cluster with the real GPUs: see `startCluster`. */
  readonly nvidiaRuntime?: string;
  /** Existing clusters instead of embedded ones, one provider each. */
  readonly kubeconfigs?: readonly string[] | undefined;
  /** With `kubeconfigs`: the pod agent by digest, which those clusters can pull. */
  readonly agentImage?: string | undefined;
  /** With `kubeconfigs`: image names that tasks may use, with their references by digest. */
  readonly imageNames?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal | undefined;
}

/** A cluster for one provider, embedded or existing. */
export interface ClusterSource {
  readonly provider: string;
  readonly kubeconfig: string;
  /** The embedded cluster's state folder. */
  readonly clusterDir?: string;
  /** True for an embedded cluster without real GPUs. */
  readonly isSimulated?: boolean;
  /** True if only pods without a user namespace start there. */
  readonly lacksUserNamespaces?: boolean;
  /** Set for a light cluster. */
  readonly light?: Isolation;
  /** By digest. */
  readonly agentImage: string;
  /** Program on this machine that connects workers of different providers. */
  readonly linksProgram?: string;
  /** Path of the `dekuper` that runs the provider's daemon. Default: this one. */
  readonly command?: string;
  /** Whether tasks can reach the Internet. */
  readonly internet: boolean;
  /** Short names to references by digest. */
  readonly images: Readonly<Record<string, string>>;
}

/** Connects to the existing clusters of the kubeconfigs, or starts embedded ones. */
export async function openClusters(options: ClusterOptions): Promise<ClusterSource[]> {
  const { kubeconfigs, agentImage, state } = options;
  if (kubeconfigs === undefined || kubeconfigs.length === 0) {
    const names = Array.from({ length: options.providers ?? 2 }, (_, index) => `provider${index + 1}`);
    return options.mode === "light" ? startLight(names, options) : startEmbedded(state, names, options);
  }
  if (agentImage === undefined) {
    throw new DekuperError(
      "USAGE",
      "--kubeconfig needs --agent-image host/name@sha256:… (the pod agent, which the cluster can pull).",
    );
  }
  return kubeconfigs.map((kubeconfig, index) => ({
    provider: `provider${index + 1}`,
    kubeconfig,
    agentImage,
    internet: true,
    images: { ...options.imageNames, agent: agentImage },
  }));
}

/** Kills an embedded or a light cluster with all its pods. */
export async function stopLocalCluster(clusterDir: string): Promise<void> {
  await (isLightCluster(clusterDir) ? stopLightCluster(clusterDir) : stopCluster(clusterDir));
}

async function startLight(names: readonly string[], options: ClusterOptions): Promise<ClusterSource[]> {
  const { state, progress, signal, images = ["busybox"], isolation = preferredIsolation() } = options;
  progress.step(describeMode(isolation));
  const restriction = isolation === "processes" && userNamespaceRestriction();
  if (restriction) progress.detail(restriction);
  if (images.includes("dekuper")) await bundleCommand(signal);
  const toolchain = await prepareLightCluster({
    cacheDir: defaultCacheDir(),
    images,
    isolation,
    signal,
    onProgress: progress.activity,
    onFallback: (reason) => {
      progress.detail(`pods cannot start in namespaces: ${reason}`);
      progress.step(describeMode("processes"));
    },
  });
  const references = Object.fromEntries(toolchain.images.map(({ name, reference }) => [name, reference]));
  const real = await offerRealGpus({ onNote: progress.step, signal });
  const clusters: ClusterSource[] = [];
  for (const [index, name] of names.entries()) {
    const [clusterDir, gpus] = [state.path("providers", name, "cluster"), gpusOfProvider(index, real)];
    state.update((record) => ({ ...record, clusterDirs: [...record.clusterDirs, clusterDir] }));
    const settings = { ...toolchain, name, gpus, loopbackAlias: LOCAL_MARKET.address };
    clusters.push({
      provider: name,
      kubeconfig: await startLightCluster(clusterDir, settings),
      clusterDir,
      light: toolchain.isolation,
      internet: true,
      isSimulated: gpus.real === undefined,
      linksProgram: join(toolchain.programs, "internet"),
      images: references,
      agentImage: references.agent ?? "",
    });
    progress.done(`${name}: cluster ready with ${describeGpus(gpus)}`);
  }
  return clusters;
}

/** Each cluster is in the record before it starts. */
async function startEmbedded(
  state: NetworkState,
  names: readonly string[],
  options: ClusterOptions,
): Promise<ClusterSource[]> {
  const { progress, signal, distribution, machines = 1, images = ["busybox"] } = options;
  progress.step(describeMode(undefined));
  const dirs = names.map((name) => state.path("providers", name, "cluster"));
  for (const dir of dirs) clusterLayout(dir); // throws if the path is too long, before the long build
  const loopbackAt = images.includes("dekuper") ? LOCAL_MARKET.address : undefined;
  if (loopbackAt !== undefined) await bundleCommand(signal);
  const shared = { cacheDir: defaultCacheDir(), distribution, images, loopbackAt, signal };
  // Build once for all clusters. The first build takes long, and should show one line of progress.
  await prepareCluster({ ...shared, onProgress: progress.activity });
  const linksProgram = join(await buildAgent(shared.cacheDir, progress.activity), "internet");
  state.update((record) => ({ ...record, clusterDirs: [...record.clusterDirs, ...dirs] }));
  const startOne = async (name: string, gpus: Gpus): Promise<ClusterSource> => {
    const stateDir = state.path("providers", name, "cluster");
    const cluster = await startCluster({
      name: clusterName(state, name),
      stateDir,
      gpus,
      nvidiaRuntime: gpus.real && options.nvidiaRuntime,
      moreMachines: Array.from({ length: machines - 1 }, (_, at) => ({ name: `machine${at + 2}` })),
      internet: true,
      onProgress: (line) => progress.activity(`${name}: ${line}`),
      ...shared,
    });
    const {
      pause: _pause,
      node: _node,
      ...references
    } = Object.fromEntries(cluster.images.map((it) => [it.name, it.reference]));
    const { runTrialPod } = await import("@dekuper/node");
    const { warning } = await tryCluster(runTrialPod, stateDir, references.agent ?? "", signal);
    progress.done(`${name}: Kubernetes ready with ${describeGpus(gpus)}`);
    if (warning !== undefined) progress.step(`${name}: ${warning}`);
    return {
      provider: name,
      kubeconfig: cluster.kubeconfigPath,
      clusterDir: stateDir,
      internet: cluster.internet,
      isSimulated: gpus.real === undefined,
      lacksUserNamespaces: warning !== undefined,
      linksProgram,
      images: references,
      agentImage: references.agent ?? "",
    };
  };
  const startAll = async (real: Gpus | undefined): Promise<ClusterSource[]> => {
    const starts = names.map((name, index) => startOne(name, gpusOfProvider(index, real)));
    const [first] = await Promise.allSettled(starts);
    if (real === undefined || first?.status !== "rejected" || signal?.aborted) return Promise.all(starts);
    progress.step(`no real GPU: ${first.reason.message}`);
    for (const dir of dirs) await stopCluster(dir, { remove: true });
    return startAll(undefined);
  };
  const real = await offerRealGpus({ onNote: progress.step, signal });
  const line = (seconds: number): string => `starting Kubernetes and a trial pod, ${Math.round(seconds)} s`;
  return tellEachSecond(progress.activity, line, () => startAll(real));
}

/** Unique on the machine: two local networks may run at once. */
function clusterName(state: NetworkState, provider: string): string {
  return `${provider}-${createHash("sha256").update(state.dir).digest("hex").slice(0, 4)}`;
}
