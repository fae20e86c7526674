import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, existsSync, mkdirSync, openSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { acquireLock, lockHolder } from "../../protocol/src/node/host/index.ts";
import { chooseDistribution, type DistributionFacts, SUPPORTED_DISTRIBUTION } from "./build/distribution.ts";
import { KubernetesError } from "./errors.ts";
import { type ClusterLayout, clusterLayout, supervisorArguments } from "./layout.ts";
import { registerCluster } from "./machine/machine-registry.ts";
import { pollMsSince } from "./machine/patience.ts";
import { checkMachine } from "./machine/requirements.ts";
import { chooseSubnet, clusterAddresses } from "./network/addresses.ts";
import { closeOwnAddresses, createNetwork, hasDefaultRoute, hostRoutes } from "./network/network.ts";
import { type Prepared, type PrepareOptions, prepareCluster } from "./prepare.ts";
import {
  type ClusterImage,
  type ClusterSettings,
  type MachineSettings,
  type OwnerReserve,
  readJson,
  type SupervisorStatus,
  writeJson,
} from "./settings.ts";
import { stopLocked, TURN_MS } from "./stop.ts";
import { sweepCluster } from "./sweep.ts";
import { resetControlPlane } from "./workstation.ts";

/** The cluster has the name of its first machine. */
export interface StartOptions extends PrepareOptions, MachineSettings {
  moreMachines?: readonly MachineSettings[];
  /** Folder for all data of this cluster. Each cluster needs its own. */
  stateDir: string;
  /** Whether pods that may leave the cluster reach the Internet, if this machine does. Default: false. */
  internet?: boolean;
  /** With `internet`: an IPv4 address, ending in .1, at which pods reach this machine's loopback address if their network policy names it. */
  loopbackAt?: string | undefined;
  /** The path of NVIDIA's container runtime, for the RuntimeClass `nvidia`. The caller then also runs the GPUs' device plugin. */
  nvidiaRuntime?: string | undefined;
  /** Makes it the long-lived cluster of a machine that somebody works on: see workstation.ts. It overrides `distribution`. */
  workstation?: OwnerReserve | undefined;
  /** The systemd unit that needs the cluster until it has stopped, also during a shutdown. */
  usedBy?: string | undefined;
}

/** A running cluster. It keeps running after this process has ended, until it is stopped. */
export interface RunningCluster {
  name: string;
  stateDir: string;
  /** The administrator's; works from the host. */
  kubeconfigPath: string;
  images: ClusterImage[];
  /** Whether pods that may leave the cluster reach the Internet. */
  internet: boolean;
}

/**
 * Starts the cluster of a state folder. Throws `CLUSTER_RUNS` if it runs already. First removes the leftovers of a
 * killed cluster. Needs Linux and root.
 */
export async function startCluster(options: StartOptions): Promise<RunningCluster> {
  const { onProgress, signal } = options;
  const layout = clusterLayout(options.stateDir);
  await checkMachine(options.name);
  const distribution = options.workstation
    ? SUPPORTED_DISTRIBUTION
    : chooseDistribution(options, { existing: existingCluster(layout) });
  const prepared = await prepareCluster({ ...options, distribution });
  const lock = await acquireLock(layout.lifecycleLock, {
    waitMs: TURN_MS,
    onWait: ({ pid }, isFirst) =>
      isFirst && onProgress?.(`waiting for pid ${pid}, which starts or stops the same cluster`),
    signal,
  });
  try {
    refuseRunning(layout);
    return await startLocked(layout, options, prepared);
  } finally {
    lock.release();
  }
}

/** The cluster whose data are in the state folder. Release 0.1.0 records no distribution, and builds from source. */
export function existingCluster({
  stateDir,
  etcdDir,
  clusterFile,
}: ClusterLayout): DistributionFacts["existing"] {
  if (!existsSync(join(etcdDir, "member"))) return undefined;
  return {
    stateDir,
    distribution: readJson<Partial<ClusterSettings>>(clusterFile)?.distribution ?? "source",
  };
}

function refuseRunning(layout: ClusterLayout): void {
  const supervisor = lockHolder(layout.supervisorLock);
  if (!supervisor) return;
  throw new KubernetesError(
    "CLUSTER_RUNS",
    `a cluster runs from ${layout.stateDir} already (supervisor pid ${supervisor.pid})`,
    {
      details: { stateDir: layout.stateDir, holder: supervisor, kubeconfig: layout.kubeconfig },
      hint: `use it by ${layout.kubeconfig}, stop it first, or choose another state folder`,
    },
  );
}

/** Starts the cluster, and stops it again if that fails. The caller holds the lifecycle lock. */
async function startLocked(
  layout: ClusterLayout,
  options: StartOptions,
  built: Prepared,
): Promise<RunningCluster> {
  try {
    await sweepCluster(layout);
    if (options.workstation) resetControlPlane(layout);
    const settings = await makeKernelObjects(layout, options, built);
    const supervisor = launchSupervisor(layout, settings);
    await waitForReady(layout, supervisor, options.signal);
    const { name, images, internet } = settings;
    return { name, images, internet, stateDir: layout.stateDir, kubeconfigPath: layout.kubeconfig };
  } catch (error) {
    await stopLocked(layout);
    throw error;
  }
}

async function makeKernelObjects(
  layout: ClusterLayout,
  {
    name,
    gpus,
    labels,
    hasRdma,
    moreMachines,
    gang = false,
    internet = false,
    loopbackAt,
    nvidiaRuntime,
    workstation,
    usedBy,
    registry,
    cacheDir,
  }: StartOptions,
  built: Prepared,
): Promise<ClusterSettings> {
  const earlier = readJson<ClusterSettings>(layout.clusterFile);
  const preferred = earlier?.addresses.index;
  const routes = await hostRoutes();
  const { index } = await registerCluster(layout.id, layout.stateDir, (taken) =>
    chooseSubnet({ taken, hostRoutes: routes, preferred, avoidsPrivate: workstation !== undefined }),
  );
  const addresses = clusterAddresses(index);
  const settings: ClusterSettings = {
    name,
    id: layout.id,
    addresses,
    ...{ gpus, labels, hasRdma, moreMachines },
    gang,
    loopbackAt,
    nvidiaRuntime,
    workstation,
    usedBy,
    registry,
    cacheDir: resolve(cacheDir),
    internet: internet && (await hasDefaultRoute()),
    ...built,
  };
  mkdirSync(layout.logDir, { recursive: true });
  await createNetwork(layout, addresses, workstation !== undefined);
  if (settings.internet && loopbackAt !== undefined) await closeOwnAddresses(layout);
  writeJson(layout.clusterFile, settings);
  const status: SupervisorStatus = { phase: "starting", components: [] };
  writeJson(layout.statusFile, status);
  return settings;
}

/** The supervisor gets a session and a mount namespace of its own, so it lives on when this process ends. */
function launchSupervisor(layout: ClusterLayout, settings: ClusterSettings): ChildProcess {
  const log = openSync(join(layout.logDir, "supervisor.log"), "a");
  const command = [
    "--mount",
    "--propagation",
    // A private copy of the machine's mounts would keep Docker's containers and unplugged disks busy.
    "slave",
    "--",
    process.execPath,
    "--max-old-space-size=128",
    ...supervisorArguments(layout.stateDir),
  ];
  const child = spawn("unshare", command, {
    detached: true,
    stdio: ["ignore", log, log],
    cwd: "/",
    env: { ...process.env, PATH: `${settings.binDir}:${process.env.PATH}`, NODE_OPTIONS: "" },
  });
  closeSync(log);
  child.unref();
  return child;
}

async function waitForReady(
  layout: ClusterLayout,
  supervisor: ChildProcess,
  signal: AbortSignal | undefined,
): Promise<void> {
  // The supervisor gives up by itself if a step takes too long.
  for (const since = performance.now(); ;) {
    signal?.throwIfAborted();
    const status = readJson<SupervisorStatus>(layout.statusFile);
    if (status?.phase === "ready") return;
    const ended = supervisor.exitCode !== null || supervisor.signalCode !== null;
    if (status?.phase === "failed" || ended) throw startFailed(layout, status);
    await delay(pollMsSince(since));
  }
}

function startFailed(layout: ClusterLayout, status: SupervisorStatus | undefined): KubernetesError {
  const log = readFileSync(join(layout.logDir, "supervisor.log"), "utf8").split("\n").slice(-12).join("\n");
  const why = status?.error?.message ?? "its supervisor ended";
  return new KubernetesError("CLUSTER_FAILED", `the cluster in ${layout.stateDir} did not start: ${why}`, {
    details: { log },
    hint: status?.error?.hint ?? `read the logs in ${layout.logDir}`,
  });
}
