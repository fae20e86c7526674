import { glob, readFile } from "node:fs/promises";

/** Lists the processes in the pods of local clusters. Both arguments are glob patterns: of a cluster's cgroup, and of a pod's UID. */
export async function podPids(cgroup: string, podUid = "*"): Promise<number[]> {
  const pids: number[] = [];
  for await (const file of glob(`/sys/fs/cgroup/{,pids/}${cgroup}/kubepods/*/pod${podUid}/*/cgroup.procs`))
    pids.push(...(await readFile(file, "utf8")).split("\n").filter(Boolean).map(Number));
  return pids;
}
