/** Decides whether a folder of this machine may be shared. Nothing here changes the machine. */
import { readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import type { SharedFolder } from "@dekuper/kubernetes";
import {
  DekuperError,
  MAX_NODE_FOLDERS,
  MAX_NODE_FOLDERS_LENGTH,
  sharedFolderOf,
  sharedFolderProblem,
} from "@dekuper/protocol";
import { otherWriters } from "../workstation/machine.ts";

/** Where each account keeps its spending key, its runs' secrets and a lab that it has founded. */
const KEY_FOLDERS_IN_HOME = [".config/dekuper", ".local/state/dekuper"];
const MAX_SEARCHED_HOMES = 2_000;
const SYSTEM_FOLDER = /^\/(proc|sys|dev|etc|boot|run(?!\/media\/))(\/|$)|^\/$/;
/** File systems whose server or program checks the permissions, and which have no ID-mapped mounts. */
const REMOTE_FILE_SYSTEM = /^(nfs4?|cifs|smb3|lustre|gpfs|beegfs|fuse(blk|\..*)?)$/;

export interface Mount {
  readonly path: string;
  readonly type: string;
}

const refusal = (message: string, hint: string): DekuperError =>
  new DekuperError("PATH_INVALID", message, { hint });

/** Returns the folder's real path. */
export function checkPath(path: string): string {
  const problem = sharedFolderProblem(path);
  if (problem === "syntax")
    throw refusal(
      `${JSON.stringify(path)} cannot be a path in a pod.`,
      "Use at most 8 names and 128 letters, digits and `._-`. A symlink with such a path works too.",
    );
  if (problem === "taken")
    throw refusal(
      `${path} would cover a folder that every task needs for itself.`,
      "Share it through a symlink at another path, such as /mnt/datasets.",
    );
  const stats = statSync(path, { throwIfNoEntry: false });
  if (!stats?.isDirectory())
    throw refusal(
      stats ? `${path} is not a folder.` : `There is no folder ${path}.`,
      "Name a folder of this machine.",
    );
  const source = realpathSync(path);
  if (SYSTEM_FOLDER.test(source))
    throw refusal(`${path} leads to ${source}, which belongs to the system.`, "Share a folder with data.");
  return source;
}

/** Returns the mount that holds a folder, and then those below it. */
export function mountsOf(source: string, mountinfo = readFileSync("/proc/self/mountinfo", "utf8")): Mount[] {
  const all = mountinfo.split("\n").flatMap((line) => {
    const [, escaped, type = ""] = /^(?:\S+ ){4}(\S+) .* - (\S+)/.exec(line) ?? [];
    const path = escaped?.replace(/\\(\d{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)));
    return path === undefined ? [] : { path, type };
  });
  const above = all.filter(({ path }) => path === "/" || sharedFolderOf(source, [path]));
  const own = above.sort((one, other) => one.path.length - other.path.length).slice(-1);
  return [...own, ...all.filter(({ path }) => path.startsWith(`${source}/`))];
}

export const remoteTypeOf = (mounts: readonly Mount[]): string | undefined =>
  mounts.find(({ type }) => REMOTE_FILE_SYSTEM.test(type))?.type;

function identityOf(path: string): string | undefined {
  try {
    const { dev, ino } = statSync(path, { bigint: true });
    return `${dev}:${ino}`;
  } catch {
    return undefined; // It is missing, or its file server refuses root.
  }
}

const withAncestors = (path: string): string[] =>
  path === "/" ? [path] : [path, ...withAncestors(dirname(path))];

/**
 * Refuses a folder that holds one of `keyPaths` or lies in one, and one that holds a home folder with Dekuper's keys. It compares
 * inodes, so that neither a symlink nor a bind mount hides them.
 */
export function checkKeys(
  { path, source }: SharedFolder,
  mounts: readonly Mount[],
  { keyPaths, homes }: { readonly keyPaths: readonly string[]; readonly homes: readonly string[] },
): void {
  const entries = readdirSync(source, { withFileTypes: true }).filter((entry) => entry.isDirectory());
  const nearby = entries.slice(0, MAX_SEARCHED_HOMES).map(({ name }) => join(source, name));
  const candidates = [...homes, source, ...nearby].flatMap((home) =>
    KEY_FOLDERS_IN_HOME.map((name) => join(home, name)),
  );
  const roots = new Set([source, ...mounts.slice(1).map((mount) => mount.path)].map(identityOf));
  const above = new Set(withAncestors(source).map(identityOf));
  const found = [...keyPaths, ...candidates].find((keys) => {
    const own = identityOf(keys);
    if (own === undefined) return false;
    return (
      above.has(own) ||
      withAncestors(realpathSync(keys)).some((folder) => roots.has(identityOf(folder) ?? ""))
    );
  });
  if (found !== undefined)
    throw refusal(
      `${path} cannot be shared, because Dekuper keeps keys in ${JSON.stringify(found)}.`,
      "Share only the folders with the data.",
    );
}

/** Checks that tasks could enter the folder, and that its owner's wish for more than world-readable files can be met safely. */
export function checkAccess({ path, source, uid, gid }: SharedFolder, mounts: readonly Mount[]): void {
  const remote = remoteTypeOf(mounts);
  if (remote !== undefined && (uid ?? gid) !== undefined)
    throw refusal(
      `--user and --group need ID-mapped mounts, which ${path} does not have on ${remote}.`,
      "Share it without them, and make the data world-readable.",
    );
  const [writer] = uid === 0 || gid === 0 ? otherWriters(dirname(source)) : [];
  if (writer !== undefined)
    throw refusal(
      `Tasks would read root's files, but another account can replace ${path} by changing ${writer.path}.`,
      "Give the files to another user or group, and name that one.",
    );
  const stats = statSync(source);
  const shift = stats.uid === uid ? 6 : stats.gid === gid ? 3 : 0;
  if (((stats.mode >> shift) & 1) === 0)
    throw refusal(
      `Tasks could not enter ${path}, because its mode is ${(stats.mode & 0o777).toString(8)}.`,
      `Run \`sudo chmod o+rx ${path}\`, or add --group or --user to let tasks read what those can.`,
    );
}

/** Checks a workstation's whole list. */
export function checkList(folders: readonly SharedFolder[]): void {
  const paths = folders.map(({ path }) => path);
  for (const path of paths) {
    const outer = sharedFolderOf(dirname(path), paths);
    if (outer !== undefined)
      throw refusal(
        `${path} lies in ${outer}, so only one of them can be shared.`,
        "`sudo dekuper node unshare FOLDER` removes one.",
      );
  }
  if (paths.length > MAX_NODE_FOLDERS || paths.join("").length > MAX_NODE_FOLDERS_LENGTH)
    throw refusal(
      `A workstation shares at most ${MAX_NODE_FOLDERS} folders, whose paths have ${MAX_NODE_FOLDERS_LENGTH} characters in all.`,
      "Share a folder above several of them.",
    );
}
