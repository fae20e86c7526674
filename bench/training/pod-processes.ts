import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { clusterLayout } from "@dekuper/kubernetes";
import { podPids } from "../../test/kit/faults.ts";
import type { TestMarket } from "../../test/kit/market.ts";

/** Lists the processes in the pods of all local clusters of a network. Throws if there is no agent among them. */
export async function podProcesses({ record }: TestMarket) {
  const found: { pid: number; isAgent: boolean }[] = [];
  for (const { clusterDir = "" } of record.providers)
    for (const pid of await podPids(clusterLayout(clusterDir).cgroup))
      found.push({ pid, isAgent: (await readFile(`/proc/${pid}/comm`, "utf8")) === "agent\n" });
  if (!found.some(({ isAgent }) => isAgent)) throw new Error("The clusters' cgroups hold no agent.");
  return found;
}

/** A process that has ended has no files. */
export function textOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
