import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { signalProcess } from "../../../protocol/src/node/host/index.ts";
import { systemErrorCode } from "../errors.ts";

/** A cluster is a dozen programs. With the weight of one, it starves on a busy machine, also beside the clients that wait for it. With much more, those starve. */
const CLUSTER_WEIGHT = 2;

export interface CgroupHierarchy {
  mountPoint: string;
  version: 1 | 2;
  /** Version 1: what is mounted here, such as `memory`. */
  controllers: string[];
}

/** Parses /proc/self/mountinfo (proc_pid_mountinfo(5)) into the cgroup hierarchies of either version. */
export function parseHierarchies(mountinfo: string): CgroupHierarchy[] {
  const found: CgroupHierarchy[] = [];
  for (const line of mountinfo.split("\n")) {
    const [left = "", right = ""] = line.split(" - ");
    const mountPoint = left.split(" ")[4];
    const [type, , options = ""] = right.split(" ");
    if (!mountPoint) continue;
    if (type === "cgroup") {
      const controllers = options.split(",").filter((option) => option !== "rw" && option !== "ro");
      found.push({ mountPoint, version: 1, controllers });
    }
    if (type === "cgroup2") found.push({ mountPoint, version: 2, controllers: [] });
  }
  return found;
}

export function cgroupHierarchies(): CgroupHierarchy[] {
  return parseHierarchies(readFileSync("/proc/self/mountinfo", "utf8"));
}

/**
 * `runtime` has containerd and all that it starts, `system` the supervisor and the other components. In one cgroup, a hundred
 * pods that start at once would leave the API server a hundredth of its time.
 */
const LEAVES = ["system", "runtime"] as const;

/** Makes a folder of the cluster and its leaves in every hierarchy. */
export function createCgroups(name: string, machines = 1): void {
  for (const hierarchy of cgroupHierarchies()) {
    const root = join(hierarchy.mountPoint, name);
    const leaves = LEAVES.map((leaf) => join(root, leaf));
    for (const leaf of leaves) mkdirSync(leaf, { recursive: true });
    if (hierarchy.controllers.includes("cpuset")) [root, ...leaves].forEach(inheritCpuset);
    // Version 2 hands controllers down only where a parent says so; its leaves alone may hold processes.
    if (hierarchy.version === 2) {
      if (readProcs(root).includes(process.pid)) enterSystemCgroup(name);
      ancestorsOf(name, hierarchy).forEach(delegateControllers);
    }
    if (!name.endsWith(".scope")) setCpuWeight(root, CLUSTER_WEIGHT); // A scope's own settings are systemd's.
    for (const leaf of leaves) setCpuWeight(leaf, 2 * machines * availableParallelism()); // twice that of all pods, so that a busy pod delays no new one
  }
}

/** The folders from the hierarchy's root down to this one. */
function ancestorsOf(name: string, { mountPoint }: CgroupHierarchy): string[] {
  const parts = name.split("/");
  return [mountPoint, ...parts.map((_, at) => join(mountPoint, ...parts.slice(0, at + 1)))];
}

/** `weight`: as a multiple of one program's. Each version has one of the two files. */
function setCpuWeight(folder: string, weight: number): void {
  writeQuietly(join(folder, "cpu.shares"), String(Math.min(262_144, 1024 * weight)));
  writeQuietly(join(folder, "cpu.weight"), String(Math.min(10_000, 100 * weight)));
}

/** Moves this process, and so all its later children, into the cluster's `system` folder. */
export function enterSystemCgroup(name: string): void {
  for (const { mountPoint } of cgroupHierarchies()) {
    writeFileSync(join(mountPoint, name, "system", "cgroup.procs"), String(process.pid));
  }
}

/** Does the same for another process and `runtime`, unless it has ended. */
export function moveToRuntimeCgroup(name: string, pid: number): void {
  for (const { mountPoint } of cgroupHierarchies())
    writeQuietly(join(mountPoint, name, "runtime", "cgroup.procs"), String(pid));
}

/** Every process in any of the cluster's cgroups. */
export function cgroupProcesses(name: string): number[] {
  return [...new Set(foldersOf(name).flatMap(readProcs))];
}

/** The cluster's folders in all hierarchies, deepest first. */
function foldersOf(name: string): string[] {
  return cgroupHierarchies().flatMap(({ mountPoint }) => foldersUnder(join(mountPoint, name)));
}

/**
 * Sends SIGKILL to the processes in the cluster's cgroups. Freezes them meanwhile if the machine can, so that a
 * fork bomb does not outrun the signals.
 */
export function killCgroups(name: string): void {
  setFrozen(name, true);
  for (const pid of cgroupProcesses(name)) signalProcess(pid, "SIGKILL");
  setFrozen(name, false);
}

/** Removes the cluster's folders from every hierarchy. Returns those that could not be removed. */
export async function removeCgroups(name: string, deadlineMs = 5_000): Promise<string[]> {
  // systemd removes an empty scope itself, and could miss the end of one that vanishes first.
  if (name.endsWith(".scope"))
    for (const end = Date.now() + deadlineMs; foldersOf(name).length > 0 && Date.now() < end;)
      await delay(50);
  const end = Date.now() + deadlineMs;
  while (true) {
    const left = foldersOf(name).filter((folder) => !removeFolder(folder));
    if (left.length === 0 || Date.now() >= end) return left;
    await delay(50);
  }
}

function setFrozen(name: string, frozen: boolean): void {
  for (const { mountPoint, version, controllers } of cgroupHierarchies()) {
    const root = join(mountPoint, name);
    if (controllers.includes("freezer"))
      writeQuietly(join(root, "freezer.state"), frozen ? "FROZEN" : "THAWED");
    if (version === 2) writeQuietly(join(root, "cgroup.freeze"), frozen ? "1" : "0");
  }
}

/** The folder and all below it, deepest first. */
function foldersUnder(root: string): string[] {
  try {
    const folders = readdirSync(root, { withFileTypes: true }).filter((entry) => entry.isDirectory());
    return [...folders.flatMap(({ name }) => foldersUnder(join(root, name))), root];
  } catch {
    return []; // the cgroup does not exist
  }
}

function readProcs(folder: string): number[] {
  try {
    return readFileSync(join(folder, "cgroup.procs"), "utf8").split("\n").filter(Boolean).map(Number);
  } catch {
    return [];
  }
}

function removeFolder(folder: string): boolean {
  try {
    rmdirSync(folder);
    return true;
  } catch (error) {
    return systemErrorCode(error) === "ENOENT";
  }
}

/** A new cpuset of version 1 is empty, and an empty one takes no process. */
function inheritCpuset(folder: string): void {
  for (const file of ["cpuset.cpus", "cpuset.mems"]) {
    const own = join(folder, file);
    if (readFileSync(own, "utf8").trim() === "")
      writeFileSync(own, readFileSync(join(folder, "..", file), "utf8"));
  }
}

function delegateControllers(folder: string): void {
  const controllers = readFileSync(join(folder, "cgroup.controllers"), "utf8")
    .trim()
    .split(" ")
    .filter(Boolean);
  for (const controller of controllers)
    writeQuietly(join(folder, "cgroup.subtree_control"), `+${controller}`);
}

/** Writes a file and ignores errors: some kernels refuse it, and the next step shows whether that matters. */
function writeQuietly(path: string, text: string): void {
  if (!existsSync(path)) return;
  try {
    writeFileSync(path, text);
  } catch {
    // see above
  }
}
