import { rmSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { signalProcess } from "../../protocol/src/node/host/index.ts";
import { KubernetesError } from "./errors.ts";
import { type ClusterLayout, supervisorArguments } from "./layout.ts";
import { cgroupProcesses, killCgroups, removeCgroups } from "./machine/cgroups.ts";
import { unregisterCluster } from "./machine/machine-registry.ts";
import { processesInNetworkNamespace, processesWithArguments } from "./machine/processes.ts";
import { networkLeftovers, removeNetwork } from "./network/network.ts";

const KILL_DEADLINE_MS = 15_000;

/**
 * Removes all kernel objects of a cluster. It finds processes by the network namespace and the cgroups and
 * not by stored data, so it works after a kill -9 of everything and with an empty state folder.
 */
export async function sweepCluster(layout: ClusterLayout): Promise<void> {
  const end = Date.now() + KILL_DEADLINE_MS;
  while (allOf(layout).length > 0 && Date.now() < end) {
    for (const pid of allOf(layout)) signalProcess(pid, "SIGKILL");
    killCgroups(layout.cgroup);
    await delay(20);
  }
  const cgroups = await removeCgroups(layout.cgroup);
  await removeNetwork(layout);
  // These files describe running containers, of which there are none. For containerd, the next start is like a reboot.
  const volatile = [layout.supervisorLock, layout.containerdSocket, layout.boundDir, layout.cniDataDir];
  for (const path of volatile) rmSync(path, { recursive: true, force: true });
  await unregisterCluster(layout.id);
  const left = [...allOf(layout).map((pid) => `process ${pid}`), ...cgroups, ...networkLeftovers(layout)];
  if (left.length > 0) {
    throw new KubernetesError(
      "CLUSTER_NOT_STOPPED",
      `the cluster in ${layout.stateDir} left something behind`,
      {
        details: { left },
        hint: "run `down` once more: a process that cannot be killed waits for the kernel",
      },
    );
  }
}

/** Also finds a supervisor that has just started and is in no cgroup yet. */
function allOf(layout: ClusterLayout): number[] {
  const supervisors = processesWithArguments(supervisorArguments(layout.stateDir));
  return [...new Set([...clusterProcesses(layout), ...supervisors])];
}

/** Every process of the cluster: its parts and shims by the network namespace, pods and supervisor by the cgroups. */
export function clusterProcesses(layout: ClusterLayout): number[] {
  const inCgroups = cgroupProcesses(layout.cgroup);
  return [...new Set([...processesInNetworkNamespace(layout.netnsPath), ...inCgroups])];
}
