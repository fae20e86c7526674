/**
 * Makes a workstation follow its lab's network file. The daemon reads the newest file from this process's memory. This module
 * stores it for the next start, tells containerd about the registries, and pulls new images before a task needs them.
 */
import { globSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pollLab } from "@dekuper/client/node/internal/storage";
import { clusterLayout, type Progress } from "@dekuper/kubernetes";
import type { Network } from "@dekuper/protocol";
import { type LabFile, onLabFile, refreshLab } from "@dekuper/protocol";
import { type WorkstationFiles, writePrivateFile } from "../../../cli/src/plugin-api.ts";
import {
  hostsDirOf,
  pullImages,
  writeHostsFile,
  writeRegistryHosts,
} from "../../../packages/kubernetes/src/images/pull.ts";
import { registryOf, type Workstation, workingCluster } from "./cluster.ts";
import { OwnPorts } from "./own-ports.ts";

/** How often the lab is asked, and a failed step repeated. With the lab's own chain, a change arrives sooner. */
const POLL_MS = 30_000;

export const textOf = (content: object): string => `${JSON.stringify(content, undefined, 2)}\n`;

/** Returns undefined if the founder is away, or has not signed the file. */
export async function refreshIfReachable(
  { lab, deployment }: Network,
  signal: AbortSignal,
): Promise<LabFile | undefined> {
  return lab && refreshLab({ lab, deployment }, { signal }).catch(() => undefined);
}

/** Stores each newer file until it is disposed. */
export function keepNetworkFile(files: WorkstationFiles, network: Network, onProgress: Progress): Disposable {
  const stop = onLabFile(network, ({ content, network: { lab } }) => {
    try {
      writePrivateFile(files.network, textOf(content));
      onProgress(`Following version ${lab.serial} of the network file of ${lab.url}.`);
    } catch (error) {
      onProgress(`The lab's new network file was not stored: ${(error as Error).message}`);
    }
  });
  return { [Symbol.dispose]: stop };
}

/** Runs until `signal` fires, and never rejects. `workstation.network` must return the newest file. */
export async function followLab(
  workstation: Workstation,
  onProgress: Progress,
  signal: AbortSignal,
): Promise<void> {
  const { files, record } = workstation;
  const layout = clusterLayout(files.cluster);
  const keep = (what: string, step: (network: Network) => unknown): Promise<void> =>
    repeat(workstation, step, (error) => onProgress(`Could not ${what}: ${error.message}`), signal);
  const polling = pollLab(workstation.network, POLL_MS, signal);
  if (record.kubeconfig !== undefined) {
    const copy = `Copy the folders in ${files.registryHosts} into containerd's certs.d on each machine of your cluster.`;
    const tell = (network: Network): void => {
      if (writeLabHosts(files.registryHosts, network))
        onProgress(`The lab's registries have changed. ${copy}`);
    };
    await Promise.all([polling, keep("write the lab's registries", tell)]);
    return;
  }
  using ports = new OwnPorts(layout.netnsPath);
  let pulled: Network | undefined;
  await Promise.all([
    polling,
    keep("open the lab's registries", async (network) => {
      writeLabHosts(hostsDirOf(layout), network);
      await ports.set(pullSourcesOf(network));
    }),
    keep("pull the lab's new images", async (network) => {
      const cluster = network === pulled ? undefined : workingCluster(files);
      if (cluster === undefined) return;
      await pullImages(registryOf(network), cluster.binDir, layout, signal);
      pulled = network;
    }),
  ]);
}

/** Makes a `certs.d` folder hold exactly the founder's server and the lab's registries. Returns whether that changed it. */
export function writeLabHosts(hostsDir: string, network: Network): boolean {
  const before = contentOf(hostsDir);
  const { registries = [], privateCa } = network.lab ?? {};
  const wanted = [
    writeRegistryHosts(hostsDir, registryOf(network)),
    ...registries.map((url) => writeHostsFile(join(hostsDir, new URL(url).host), { url, ca: privateCa })),
  ].map((folder) => basename(folder));
  for (const name of readdirSync(hostsDir))
    if (!wanted.includes(name)) rmSync(join(hostsDir, name), { recursive: true });
  return contentOf(hostsDir) !== before;
}

const contentOf = (hostsDir: string): string =>
  globSync("*/*", { cwd: hostsDir })
    .sort()
    .map((file) => file + readFileSync(join(hostsDir, file), "utf8"))
    .join();

/** A registry may send containerd to one of the private hosts for a token, as GitLab's does. */
function pullSourcesOf({ lab }: Network): URL[] {
  if (lab === undefined) return [];
  const { url, registries = [], privateHosts = [] } = lab;
  const tokenHosts = registries.length > 0 ? privateHosts.map((entry) => `https://${entry}`) : [];
  return [url, ...registries, ...tokenHosts].map((text) => new URL(text));
}

/** Takes a step at once, for each newer file, and regularly. It reports an error once, until the step has succeeded again. */
async function repeat(
  workstation: Workstation,
  step: (network: Network) => unknown,
  onError: (error: Error) => void,
  signal: AbortSignal,
): Promise<void> {
  for (let reported = ""; !signal.aborted;) {
    const { network } = workstation;
    const changed = new AbortController();
    const stop = onLabFile(network, () => changed.abort());
    try {
      await step(network);
      reported = "";
    } catch (error) {
      if (!signal.aborted && (error as Error).message !== reported) onError(error as Error);
      reported = (error as Error).message;
    }
    const woken = AbortSignal.any([signal, changed.signal]);
    await sleep(POLL_MS, undefined, { signal: woken }).catch(() => undefined);
    stop();
  }
}
