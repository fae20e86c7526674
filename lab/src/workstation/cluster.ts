/** Starts or adopts a workstation's embedded cluster, and decides when it must start again. */
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import {
  buildAgent,
  clusterLayout,
  defaultCacheDir,
  ensureBinaries,
  offerRealGpus,
  type PrepareOptions,
  type Progress,
  prepareCluster,
  readSharedFolders,
  type SharedFolder,
  SUPPORTED_DISTRIBUTION,
  startCluster,
  stopCluster,
} from "@dekuper/kubernetes";
import { DekuperError, LAB_REGISTRY, type Network } from "@dekuper/protocol";
import { lockHolder } from "@dekuper/protocol/host";
import type { WorkstationFiles } from "../../../cli/src/plugin-api.ts";
import { runCommand } from "../../../packages/kubernetes/src/machine/command.ts";
import { hasDefaultRoute } from "../../../packages/kubernetes/src/network/network.ts";
import {
  type ClusterSettings,
  type ImageRegistry,
  readJson,
  type SupervisorStatus,
} from "../../../packages/kubernetes/src/settings.ts";
import type { Programs } from "./config.ts";
import type { WorkstationRecord } from "./record.ts";
import { UNIT_FILE_NAME } from "./systemd.ts";

const BUILD_RETRY_MS = 3_600_000;

export interface Workstation {
  readonly files: WorkstationFiles;
  readonly record: WorkstationRecord;
  readonly network: Network;
}

/** What a cluster learns only at its start: what may come late after a boot, and the owner's reserve. */
export type Hardware = Pick<ClusterSettings, "gpus" | "internet" | "workstation">;

interface Task {
  readonly onProgress: Progress;
  readonly signal: AbortSignal;
}

export async function findHardware(
  env: NodeJS.ProcessEnv,
  onNote: Progress = () => undefined,
): Promise<Hardware> {
  return {
    gpus: await offerRealGpus({ env, onNote }),
    // Before the first join, `ip` may be missing.
    internet: await hasDefaultRoute().catch(() => false),
  };
}

/** The embedded cluster keeps colleagues' mistakes apart. It has not been reviewed for tasks of strangers. */
export function registryOf({ lab, images }: Network): ImageRegistry {
  if (lab !== undefined) return { url: lab.url, certificate: lab.certificate, host: LAB_REGISTRY, images };
  throw new DekuperError(
    "NOT_ALLOWED",
    "A workstation serves only a lab, and this market is open to strangers.",
    {
      hint: "To sell there, install a node with Helm: docs/providers/install.md.",
    },
  );
}

const contentsOf = (network: Network, task: Task): PrepareOptions => ({
  ...task,
  cacheDir: defaultCacheDir(),
  distribution: SUPPORTED_DISTRIBUTION,
  images: [],
  registry: registryOf(network),
});

/** Downloads and builds what `openCluster` needs, without touching a cluster that runs. */
export async function installPrograms({ record, network }: Workstation, task: Task): Promise<void> {
  if (record.kubeconfig === undefined) await prepareCluster(contentsOf(network, task));
  else await buildAgent(defaultCacheDir(), task.onProgress, task.signal);
}

/**
 * Returns the folder of the clone's Kubernetes, which an adopted cluster may predate. Builds it if necessary, and tries again
 * each hour after a failure. Returns undefined once the signal has fired.
 */
export async function awaitCurrentKubernetes(
  { onProgress, signal }: Task,
  build = () => ensureBinaries({ cacheDir: defaultCacheDir(), distribution: SUPPORTED_DISTRIBUTION, signal }),
  retryMs = BUILD_RETRY_MS,
): Promise<string | undefined> {
  while (!signal.aborted) {
    try {
      return await build();
    } catch (error) {
      if (signal.aborted) break;
      onProgress(`The cluster keeps its older Kubernetes for now. ${(error as Error).message}`);
      await sleep(retryMs, undefined, { signal }).catch(() => undefined);
    }
  }
  return undefined;
}

/** Adopts a cluster that runs, so that a restart or a crash of the daemon ends no pod. */
export async function openCluster({ files, record, network }: Workstation, task: Task): Promise<Programs> {
  const contents = contentsOf(network, task);
  const linksProgram = join(await buildAgent(contents.cacheDir, task.onProgress, task.signal), "internet");
  if (record.kubeconfig !== undefined)
    return { kubeconfig: record.kubeconfig, agentImage: network.images.agent ?? "", linksProgram };
  const start = async () => {
    await stopCluster(files.cluster);
    const started = await startCluster({
      ...contents,
      ...(await findHardware(process.env, task.onProgress)),
      name: "workstation",
      stateDir: files.cluster,
      workstation: record.reserve,
      usedBy: UNIT_FILE_NAME,
    });
    // Programs and images count as complete once they have their names, so a power cut must not empty them.
    await runCommand("sync", ["--file-system", files.folder, contents.cacheDir], { signal: task.signal });
    return started;
  };
  const { images } = workingCluster(files) ?? (await start());
  const agentImage = images.find(({ name }) => name === "agent")?.reference ?? "";
  return { kubeconfig: clusterLayout(files.cluster).kubeconfig, agentImage, linksProgram };
}

/** Returns the cluster's settings, unless it is down or its certificates are not valid, as after the clock was set back. */
export function workingCluster(
  { cluster }: Pick<WorkstationFiles, "cluster">,
  now = new Date(),
): ClusterSettings | undefined {
  const { supervisorLock, statusFile, pkiDir, clusterFile } = clusterLayout(cluster);
  if (!lockHolder(supervisorLock) || readJson<SupervisorStatus>(statusFile)?.phase !== "ready")
    return undefined;
  const { validFromDate, validToDate } = new X509Certificate(readFileSync(join(pkiDir, "ca.crt")));
  return validFromDate <= now && now < validToDate ? readJson(clusterFile) : undefined;
}

/** Returns the folders that pods get now. A damaged list shares nothing, and `dekuper node share` says why. */
export function sharedFoldersOf({ files, record }: Pick<Workstation, "files" | "record">): SharedFolder[] {
  if (record.kubeconfig !== undefined) return [];
  try {
    return readSharedFolders(clusterLayout(files.cluster));
  } catch {
    return [];
  }
}

/** Says what a restart would gain. A loss is no reason: it may be brief, and the daemon's tests withhold broken GPUs. */
export function gainOfRestart(running: Hardware, found: Hardware): string | undefined {
  if (found.gpus !== undefined && JSON.stringify(found.gpus) !== JSON.stringify(running.gpus))
    return "the GPUs or their driver have changed";
  if (!isDeepStrictEqual(found.workstation, running.workstation)) return "the owner's reserve has changed";
  return found.internet && !running.internet ? "the network has come up" : undefined;
}
