/**
 * The process of a workstation's unit: the embedded cluster, and the daemon on it. It relies on nothing that a reboot or a kill
 * leaves behind, and on no order of the boot: the daemon waits for the founder, and late GPUs restart an idle cluster.
 *
 * The cluster has its own cgroups. After a crash, and after a restart during a run, it keeps running, and the next process adopts
 * it. Any other stop lets the runs save, and then stops both. If the clone has a newer Kubernetes than an adopted cluster, the
 * service builds it meanwhile, and restarts the cluster as soon as that has no runs.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { clusterLayout, type Progress, patienceWith, stopCluster } from "@dekuper/kubernetes";
import { loadConfig, type NodeRuns, networkOf, readHoldings, requireDrained, runOracle } from "@dekuper/node";
import { currentNetwork } from "@dekuper/protocol";
import { acquireLock } from "@dekuper/protocol/host";
import { useProxy } from "@dekuper/protocol/node";
import { type Handler, reduceBufferGcOverhead, workstationFiles } from "../../../cli/src/plugin-api.ts";
import {
  awaitCurrentKubernetes,
  findHardware,
  gainOfRestart,
  openCluster,
  sharedFoldersOf,
  type Workstation,
  workingCluster,
} from "./cluster.ts";
import { type Programs, updatePrograms } from "./config.ts";
import { followLab, keepNetworkFile, refreshIfReachable } from "./follow-lab.ts";
import { requireRoot } from "./machine.ts";
import { notJoined, readRecord } from "./record.ts";
import { Shutdown } from "./shutdown.ts";
import { SleepInhibitor } from "./systemd.ts";
import { serviceLockOf } from "./unit.ts";

const POLL_MS = 2_000;
/** How long a boot waits for the driver and the network, and how often the service looks for them afterwards. */
const HARDWARE_MS = 60_000;

/** `dekuper node serve`. */
export const serve: Handler = async ({ env, out, signal }) => {
  requireRoot("serve");
  const files = workstationFiles(env);
  const record = readRecord(files);
  if (record === undefined) throw notJoined();
  Object.assign(process.env, record.env);
  useProxy();
  const isEmbedded = record.kubeconfig === undefined;
  const onProgress = (line: string): void => out.tell(line);
  const config = loadConfig(files.config);
  const joined = networkOf(config);
  const workstation = {
    files,
    record,
    get network() {
      return currentNetwork(joined);
    },
  };
  const shutdown = new Shutdown(workstation, config, onProgress);
  const lock = await acquireLock(serviceLockOf(files));
  try {
    using _updates = keepNetworkFile(files, joined, onProgress);
    // A cluster that has outlived the daemon of another protocol would give pods that daemon's agent.
    if ((await requireDrained(config)) && isEmbedded) await stopCluster(files.cluster);
    if (isEmbedded && workingCluster(files) === undefined) {
      await awaitHardware(workstation, onProgress, signal);
      // The cluster pulls the images that it lacks, and the lab may have changed while this machine was off.
      await refreshIfReachable(joined, signal);
    }
    const programs = await openCluster(workstation, { onProgress, signal });
    updatePrograms(files, programs);
    const reason = await runDaemon(workstation, { onProgress, signal, shutdown, programs });
    onProgress(`Restarting, because ${reason}.`);
    if (isEmbedded) await stopCluster(files.cluster);
    signal.throwIfAborted();
  } catch (error) {
    if (!signal.aborted) throw error;
    await shutdown.saveRuns();
    if (isEmbedded && !(await shutdown.keepsPods())) await stopCluster(files.cluster);
    return { json: { stopped: true }, print: () => undefined };
  } finally {
    lock.release();
  }
  // The next cluster is built from the clone as it is now, so the daemon must be loaded again too.
  const self = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  return (process as Required<typeof process>).execve(process.execPath, self, process.env);
};

async function awaitHardware(
  { record: { expects } }: Workstation,
  onProgress: Progress,
  signal: AbortSignal,
): Promise<void> {
  for (const end = performance.now() + HARDWARE_MS; performance.now() < end;) {
    const { gpus, internet } = await findHardware(process.env);
    const lacksGpus = expects.gpus && gpus === undefined;
    if (!lacksGpus && (internet || !expects.internet)) return;
    onProgress(`Waiting for ${lacksGpus ? "NVIDIA's driver" : "the network"}.`);
    await sleep(POLL_MS, undefined, { signal });
  }
}

interface Serving {
  readonly onProgress: Progress;
  /** Fires at SIGTERM. */
  readonly signal: AbortSignal;
  readonly shutdown: Shutdown;
  readonly programs: Programs;
}

/** Runs the daemon until it or its cluster must restart, and returns why. */
async function runDaemon(workstation: Workstation, serving: Serving): Promise<string> {
  const over = new AbortController();
  const reload = (text?: string) => loadConfig(workstation.files.config, process.env, text);
  const config = reload();
  const isEmbedded = workstation.record.kubeconfig === undefined;
  let runs: NodeRuns | undefined;
  const starting = runOracle({
    config,
    reload,
    signal: over.signal,
    newTimeLimit: isEmbedded ? (ms) => patienceWith(clusterLayout(workstation.files.cluster), ms) : undefined,
    sharedFolders: () => sharedFoldersOf(workstation),
    onRuns: (given) => (runs = given),
  });
  const ended = starting.then(async (oracle) => {
    reduceBufferGcOverhead();
    await oracle.ended;
    return "the daemon has ended";
  });
  // A daemon that waits for the founder's chain may have runs too.
  const hasRuns = () => runs?.exist() ?? readHoldings(config.stateDir).runs.length > 0;
  const following = followLab(workstation, serving.onProgress, over.signal);
  using inhibitor = new SleepInhibitor(serving.onProgress);
  try {
    const signal = AbortSignal.any([serving.signal, over.signal]);
    return await Promise.race([ended, untilRestart(workstation, { ...serving, signal }, hasRuns, inhibitor)]);
  } finally {
    if (serving.signal.aborted && runs !== undefined) await serving.shutdown.saveRuns(runs);
    over.abort();
    await following;
    await (await starting.catch(() => undefined))?.stop();
  }
}

async function untilRestart(
  workstation: Workstation,
  { programs: { agentImage }, onProgress, signal }: Serving,
  hasRuns: () => boolean,
  inhibitor: SleepInhibitor,
): Promise<string> {
  const { files, record } = workstation;
  let currentBinDir: string | undefined;
  if (record.kubeconfig === undefined)
    void awaitCurrentKubernetes({ onProgress, signal }).then((folder) => (currentBinDir = folder));
  for (let waitedMs = POLL_MS; ; waitedMs += POLL_MS) {
    inhibitor.set(hasRuns());
    await sleep(POLL_MS, undefined, { signal });
    if (record.kubeconfig !== undefined) {
      const { agent = agentImage } = workstation.network.images;
      if (agent !== agentImage && !hasRuns()) return "the lab has a new agent image";
      continue;
    }
    const running = workingCluster(files);
    if (running === undefined) return "the cluster has stopped, or its certificates are not valid";
    if (currentBinDir !== undefined && currentBinDir !== running.binDir && !hasRuns())
      return "another version of Kubernetes is ready";
    if (waitedMs % HARDWARE_MS !== 0) continue;
    const gain = gainOfRestart(running, {
      ...(await findHardware(process.env)),
      workstation: record.reserve,
    });
    if (gain !== undefined && !hasRuns()) return gain;
  }
}
