/** Checks whether this machine can be a workstation. Nothing here changes it. */
import { once } from "node:events";
import { existsSync, readdirSync, realpathSync, statfsSync, statSync } from "node:fs";
import { createServer } from "node:net";
import { dirname, join } from "node:path";
import type { OwnerReserve } from "@dekuper/kubernetes";
import type { OracleConfig } from "@dekuper/node";
import { DekuperError, formatBytes } from "@dekuper/protocol";
import { needsSudo, type WorkstationFiles } from "../../../cli/src/plugin-api.ts";

const GIB = 2 ** 30;
/** Kubernetes, the lab's images, and a first task. */
const INSTALL_BYTES = 10 * GIB;
const MIN_MEMORY_BYTES = 3.5 * GIB;
/** By their numbers in statfs(2). Neither overlayfs nor SQLite's write-ahead log works on them. */
const UNFIT_FILE_SYSTEMS = new Map([
  [0x6969, "NFS"],
  [0xff534d42, "CIFS"],
  [0xfe534d42, "SMB"],
  [0x65735546, "FUSE"],
]);
const STICKY = 0o1000;
const OTHER_FOLDER_HINT = "Set DEKUPER_NODE_DIR to a new folder on a local disk.";

export interface Disk {
  readonly sizeBytes: number;
  readonly freeBytes: number;
  readonly type: number;
}

export function requireRoot(command: string): void {
  if (process.platform !== "linux") throw new DekuperError("NOT_ALLOWED", "A workstation needs Linux.");
  if (process.getuid?.() !== 0) throw needsSudo(command);
}

/** `blockers`: see packages/machine/check.mjs. */
export function refuseBlockers(blockers: readonly string[]): void {
  if (blockers.length === 0) return;
  throw new DekuperError("PART_MISSING", `The embedded Kubernetes needs ${blockers.join(", ")}.`, {
    hint: "Your invitation is still good. To use a cluster of your own, such as k3s, add --kubeconfig FILE.",
  });
}

const nearestExisting = (path: string): string => (existsSync(path) ? path : nearestExisting(dirname(path)));

export function diskOf(folder: string): Disk {
  const { blocks, bavail, bsize, type } = statfsSync(nearestExisting(folder));
  return { sizeBytes: blocks * bsize, freeBytes: bavail * bsize, type };
}

/** A quarter of the memory and a tenth of the disk, within what a desktop needs. */
export function reserveOf(memoryBytes: number, { sizeBytes }: Disk): OwnerReserve {
  const within = (bytes: number, least: number, most: number) =>
    Math.min(most, Math.max(least, Math.round(bytes / GIB))) * GIB;
  return { memoryBytes: within(memoryBytes / 4, 2, 16), diskBytes: within(sizeBytes / 10, 5, 20) };
}

export function checkCapacity(folder: string, memoryBytes: number, disk: Disk): void {
  const unfit = UNFIT_FILE_SYSTEMS.get(disk.type);
  if (unfit !== undefined)
    throw new DekuperError("PATH_INVALID", `${folder} is on ${unfit}, where a node cannot keep its data.`, {
      hint: OTHER_FOLDER_HINT,
    });
  const needed = reserveOf(memoryBytes, disk).diskBytes + INSTALL_BYTES;
  if (disk.freeBytes < needed)
    throw new DekuperError(
      "DISK_FULL",
      `The disk of ${folder} has ${formatBytes(disk.freeBytes)} free, and a node needs ${formatBytes(needed)}.`,
      { hint: "Free some space, or set DEKUPER_NODE_DIR to a new folder on another disk." },
    );
  if (memoryBytes < MIN_MEMORY_BYTES)
    throw new DekuperError(
      "PART_MISSING",
      `This machine has ${formatBytes(memoryBytes)} of memory, and a node needs 4 GB.`,
      {
        hint: "Join with a larger machine.",
      },
    );
}

/** A leave deletes from this folder, so a first join takes none that has more than a former node's keys. */
export function checkFolder({ folder, keystore, password, ownerKey, service }: WorkstationFiles): void {
  const names = existsSync(folder) ? readdirSync(folder) : [];
  const foreign = names.find(
    (name) =>
      ![keystore, password, ownerKey, service].includes(join(folder, name)) &&
      !/^lost\+found$|\.draft$/.test(name),
  );
  if (foreign !== undefined)
    throw new DekuperError("PATH_INVALID", `${folder} has other files, such as ${JSON.stringify(foreign)}.`, {
      hint: OTHER_FOLDER_HINT,
    });
}

/** Lists the path and the folders above it that another account than root can change. `uid` is missing if several can. */
export function otherWriters(path: string, ownGroup = 0): { path: string; uid?: number }[] {
  const found: { path: string; uid?: number }[] = [];
  for (let at = realpathSync(nearestExisting(path)); at !== "/"; at = dirname(at)) {
    const { uid, gid, mode } = statSync(at);
    const isShared = (mode & 0o002) !== 0 || ((mode & 0o020) !== 0 && gid !== 0 && gid !== ownGroup);
    // In a sticky folder, such as /tmp, nobody can replace what is another's.
    if (isShared && ((mode & STICKY) === 0 || at === path)) found.push({ path: at });
    else if (uid !== 0) found.push({ path: at, uid });
  }
  return found;
}

/**
 * Root runs what is in these paths at each boot, so whoever can change them becomes root. Throws unless that is only the
 * account that called sudo. Returns the paths which that account can change.
 */
export function checkWriters(paths: readonly string[], { SUDO_UID, SUDO_GID }: NodeJS.ProcessEnv): string[] {
  // Only a user private group has no other members.
  const ownGroup = SUDO_GID === SUDO_UID ? Number(SUDO_GID) : 0;
  return paths.filter((path) => {
    const writers = otherWriters(path, ownGroup);
    const stranger = writers.find(({ uid }) => uid !== Number(SUDO_UID));
    if (stranger === undefined) return writers.length > 0;
    throw new DekuperError(
      "NOT_ALLOWED",
      `Root would rely on ${path} at each boot, but another account can change ${stranger.path}.`,
      {
        hint: "Use a place that only root can change. For the clone: `sudo git clone URL /opt/dekuper`.",
      },
    );
  });
}

/** The TCP ports to which members and other nodes connect. */
export function labPortsOf({ listen, partsPort, links }: OracleConfig): number[] {
  const peers = listen.map((address) => Number(/\/tcp\/(\d+)/.exec(address)?.[1]));
  return [...new Set([...peers, partsPort, links.port])].filter((port) => port > 0);
}

export async function checkPorts(ports: readonly number[]): Promise<void> {
  for (const port of ports) {
    const server = createServer().listen(port, "0.0.0.0");
    await once(server, "listening").catch((cause: unknown) => {
      throw new DekuperError("PORT_TAKEN", `The node needs TCP port ${port}, which is in use.`, {
        cause,
        hint: `Stop the program that \`sudo ss -ltnp sport = ${port}\` shows.`,
      });
    });
    await once(server.close(), "close");
  }
}
