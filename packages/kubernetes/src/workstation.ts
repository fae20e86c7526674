/**
 * What differs when the cluster runs for months on somebody's workstation, and not for minutes in a test.
 *
 * Its control plane is disposable. No pod outlives the cluster, and the daemon recreates its objects from its own journal. So
 * each start begins with an empty etcd and new certificates: a power cut can corrupt nothing that is read again, an upgrade
 * may skip versions, and the machine's labels always describe its present cards.
 */
import { mkdirSync, rmSync } from "node:fs";
import type { ClusterLayout } from "./layout.ts";
import type { OwnerReserve } from "./settings.ts";

/** Deletes all of a stopped cluster but its images and logs, and closes its folder to other accounts. */
export function resetControlPlane(layout: ClusterLayout): void {
  mkdirSync(layout.stateDir, { recursive: true, mode: 0o700 });
  for (const folder of [layout.etcdDir, layout.pkiDir, layout.kubeletDir, layout.podLogsDir])
    rmSync(folder, { recursive: true, force: true });
}

export function kubeletLimits({ memoryBytes, diskBytes }: OwnerReserve): object {
  // The daemon stops selling at `diskBytes`. Pods are evicted only if the disk keeps filling.
  const evictionBytes = String(Math.floor(diskBytes / 2));
  return {
    // Also the limit of the cgroup that has all pods.
    systemReserved: { memory: String(memoryBytes) },
    evictionHard: {
      "memory.available": "200Mi",
      "nodefs.available": evictionBytes,
      "imagefs.available": evictionBytes,
    },
    // A threshold in percent would count the owner's files. Disk pressure also deletes unused images, but no pinned ones.
    imageMaximumGCAge: "336h",
    // Threads count too, and each data loader may start one for every core.
    podPidsLimit: 16_384,
    // Each period walks through all files of every pod.
    volumeStatsAggPeriod: "1m",
  };
}

/** The variables with which containerd pulls images through the machine's proxy. */
export function proxyVariables(env: NodeJS.ProcessEnv): Record<string, string> {
  const isProxy = (entry: [string, string | undefined]): entry is [string, string] =>
    /^(https?|no)_proxy$/i.test(entry[0]) && entry[1] !== undefined;
  return Object.fromEntries(Object.entries(env).filter(isProxy));
}
