import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { clusterLayout } from "../../src/layout.ts";
import { cgroupHierarchies } from "../../src/machine/cgroups.ts";

/** The pod's folder in each cgroup hierarchy that has one. */
export function podCgroups(stateDir: string, uid: string): string[] {
  const { cgroup } = clusterLayout(stateDir);
  return cgroupHierarchies().flatMap(({ mountPoint }) => {
    const pods = join(mountPoint, cgroup, "kubepods");
    return ["", "burstable", "besteffort"]
      .map((quality) => join(pods, quality, `pod${uid}`))
      .filter((folder) => existsSync(folder));
  });
}

/** Every process of the pod, its sandbox's too. */
export function podProcesses(stateDir: string, uid: string): number[] {
  const folders = podCgroups(stateDir, uid).flatMap((folder) => [
    folder,
    ...readdirSync(folder, { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map((entry) => join(folder, entry.name)),
  ]);
  const pids = folders.flatMap((folder) => readFileSync(join(folder, "cgroup.procs"), "utf8").split("\n"));
  return [...new Set(pids.filter(Boolean).map(Number))];
}
