import { existsSync, mkdirSync, readFileSync, rmdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { acquireLock } from "../../../protocol/src/node/host/index.ts";
import { COMPILED_IN_FOLDERS, MACHINE_DIR, NETNS_DIR } from "../layout.ts";
import { readJson, writeJson } from "../settings.ts";
import { succeeds } from "./command.ts";

export interface RegisteredCluster {
  stateDir: string;
  index: number;
}

/** The clusters of this machine and how the machine was before the first of them. */
export interface MachineRecord {
  clusters: Record<string, RegisteredCluster>;
  /** Recorded only by releases up to 0.5.0, whose kubelets change them. */
  sysctls: Record<string, string>;
  /** Folders that were made for the clusters, outermost first. */
  madeFolders: string[];
  /** Whether `ip netns` mounts its folder for the clusters' sake. */
  mountsNetns: boolean;
}

const RECORD = join(MACHINE_DIR, "clusters.json");

export function readMachine(): MachineRecord {
  return (
    readJson<MachineRecord>(RECORD) ?? { clusters: {}, sysctls: {}, madeFolders: [], mountsNetns: false }
  );
}

/** Registers a cluster. `choose` picks an address plan that no other cluster uses. */
export function registerCluster(
  id: string,
  stateDir: string,
  choose: (taken: number[]) => number,
): Promise<RegisteredCluster> {
  return changeMachine((record) => {
    if (Object.keys(record.clusters).length === 0) {
      record.madeFolders = [...COMPILED_IN_FOLDERS, NETNS_DIR].flatMap(makeFolder);
      record.mountsNetns = !isMounted(NETNS_DIR);
    }
    const taken = Object.entries(record.clusters).flatMap(([other, { index }]) =>
      other === id ? [] : [index],
    );
    const entry = { stateDir, index: choose(taken) };
    record.clusters[id] = entry;
    return entry;
  });
}

/** Unregisters a cluster. After the last one, restores the machine's sysctls and removes the folders made for clusters. */
export function unregisterCluster(id: string): Promise<void> {
  return changeMachine(async (record) => {
    if (!(id in record.clusters)) return;
    delete record.clusters[id];
    if (Object.keys(record.clusters).length > 0) return;
    for (const [name, value] of Object.entries(record.sysctls)) writeSysctl(name, value);
    // Fails harmlessly while another namespace is pinned there.
    if (record.mountsNetns && isMounted(NETNS_DIR)) await succeeds("umount", [NETNS_DIR]);
    for (const folder of record.madeFolders.toReversed()) removeIfEmpty(folder);
  });
}

async function changeMachine<T>(change: (record: MachineRecord) => T | Promise<T>): Promise<T> {
  const lock = await acquireLock(join(MACHINE_DIR, "clusters.lock"), { waitMs: 30_000 });
  try {
    const record = readMachine();
    const answer = await change(record);
    if (Object.keys(record.clusters).length > 0) writeJson(RECORD, record);
    else rmSync(RECORD, { force: true });
    return answer;
  } finally {
    lock.release();
    removeIfEmpty(MACHINE_DIR);
  }
}

function writeSysctl(name: string, value: string): void {
  const path = join("/proc/sys", name);
  if (readFileSync(path, "utf8").trim() !== value) writeFileSync(path, value);
}

/** Makes a folder with its parents. Returns those that did not exist. */
function makeFolder(path: string): string[] {
  if (existsSync(path)) return [];
  const made = [...makeFolder(dirname(path)), path];
  mkdirSync(path, { recursive: true });
  return made;
}

function isMounted(folder: string): boolean {
  const mounts = readFileSync("/proc/self/mountinfo", "utf8").split("\n");
  return mounts.some((line) => line.split(" ")[4] === folder);
}

function removeIfEmpty(folder: string): void {
  try {
    rmdirSync(folder);
  } catch {
    // it is in use
  }
}
