import { existsSync } from "node:fs";
import { backgroundSupervisorsIn } from "@dekuper/client/node/internal/storage";
import type { Progress } from "@dekuper/provision/progress";
import { runsFolder } from "../../../cli/src/plugin-api.ts";
import { stopLocalCluster } from "./clusters.ts";
import { clearCluster } from "./external-cluster.ts";
import { stopProcess } from "./processes.ts";
import type { NetworkState } from "./state.ts";
import { unshareMarket } from "./sudo.ts";

/**
 * Stops what `up` started and removes its state: the daemons first, so that none of them sees its cluster vanish, then the
 * clusters, then the chain. It works on a network that has started in part, also after kill -9, and is safe to repeat.
 */
export async function stopNetwork(state: NetworkState, progress: Progress): Promise<{ stopped: boolean }> {
  const record = state.load();
  if (record === undefined) return { stopped: false };
  state.markStopping();
  const { network, shared } = record;
  const folders = [state.dir, ...(shared ? [shared.dir] : [])];
  const followers = network
    ? folders.flatMap((dir) => backgroundSupervisorsIn(runsFolder(dir, network)))
    : [];
  await Promise.all(followers.map((identity) => stopProcess({ name: "run", identity, logFile: "" })));
  const chain = record.processes.filter(({ name }) => name.startsWith("chain"));
  const others = record.processes.filter((process) => !chain.includes(process));
  await Promise.all(others.map((process) => stopProcess(process)));
  progress.detail("daemons stopped");
  for (const provider of record.providers.filter(({ clusterDir }) => clusterDir === undefined)) {
    await clearCluster(provider).catch((error: unknown) =>
      progress.detail(`${provider.name}: its namespaces are still on the cluster: ${String(error)}`),
    );
  }
  const clusters = record.clusterDirs.filter((dir) => existsSync(dir));
  await Promise.all(clusters.map(stopLocalCluster));
  progress.detail("clusters stopped");
  await Promise.all(chain.map((process) => stopProcess(process)));
  if (network && shared) unshareMarket(shared, runsFolder(shared.dir, network));
  state.remove();
  progress.done("stopped and removed everything");
  return { stopped: true };
}
