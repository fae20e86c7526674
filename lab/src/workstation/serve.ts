/**
 * The process of a workstation's unit: the embedded cluster, and the daemon on it. It relies on nothing that a reboot or a kill
 * leaves behind, and on no order of the boot: the daemon waits for the founder, and late GPUs restart an idle cluster.
 * SIGTERM stops both. After a crash the cluster keeps running in its own cgroups, and the next process adopts it.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { acquireLock, type Progress, stopCluster } from "@dekuper/kubernetes";
import { loadConfig, networkOf, readHoldings, runOracle } from "@dekuper/node";
import { useProxy } from "@dekuper/protocol/node";
import { reduceBufferGcOverhead } from "../../../cli/src/node/gc-flags.ts";
import { workstationFiles } from "../../../cli/src/node/workstation.ts";
import type { Handler } from "../../../cli/src/run.ts";
import { findHardware, gainOfRestart, openCluster, type Workstation, workingCluster } from "./cluster.ts";
import { updatePrograms } from "./config.ts";
import { requireRoot } from "./machine.ts";
import { notJoined, readRecord } from "./record.ts";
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
  const lock = await acquireLock(serviceLockOf(files));
  const isEmbedded = record.kubeconfig === undefined;
  const onProgress = (line: string): void => out.tell(line);
  try {
    const workstation = { files, record, network: networkOf(loadConfig(files.config)) };
    if (isEmbedded && workingCluster(files) === undefined)
      await awaitHardware(workstation, onProgress, signal);
    updatePrograms(files, await openCluster(workstation, { onProgress, signal }));
    onProgress(`Restarting, because ${await runDaemon(workstation, signal)}.`);
    await stopCluster(files.cluster);
    signal.throwIfAborted();
  } catch (error) {
    if (!signal.aborted) throw error;
    if (isEmbedded) await stopCluster(files.cluster);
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
  for (const end = performance.now() + HARDWARE_MS; performance.now() < end; ) {
    const { gpus, internet } = await findHardware(process.env);
    const lacksGpus = expects.gpus && gpus === undefined;
    if (!lacksGpus && (internet || !expects.internet)) return;
    onProgress(`Waiting for ${lacksGpus ? "NVIDIA's driver" : "the network"}.`);
    await sleep(POLL_MS, undefined, { signal });
  }
}

/** Runs the daemon until the cluster must restart, and returns why. */
async function runDaemon(workstation: Workstation, stopped: AbortSignal): Promise<string> {
  const over = new AbortController();
  const signal = AbortSignal.any([stopped, over.signal]);
  const reload = (text?: string) => loadConfig(workstation.files.config, process.env, text);
  const config = reload();
  const starting = runOracle({ config, reload, signal });
  const ended = starting.then(async (oracle) => {
    reduceBufferGcOverhead();
    await oracle.ended;
    return "the daemon has ended";
  });
  try {
    return await Promise.race([ended, untilRestart(workstation, config.stateDir, signal)]);
  } finally {
    over.abort();
    await (await starting.catch(() => undefined))?.stop();
  }
}

async function untilRestart(
  { files, record }: Workstation,
  stateDir: string,
  signal: AbortSignal,
): Promise<string> {
  for (let waitedMs = POLL_MS; ; waitedMs += POLL_MS) {
    await sleep(POLL_MS, undefined, { signal });
    if (record.kubeconfig !== undefined) continue;
    const running = workingCluster(files);
    if (running === undefined) return "the cluster has stopped, or its certificates are not valid";
    if (waitedMs % HARDWARE_MS !== 0) continue;
    const gain = gainOfRestart(running, await findHardware(process.env));
    if (gain !== undefined && readHoldings(stateDir).runs.length === 0) return gain;
  }
}
