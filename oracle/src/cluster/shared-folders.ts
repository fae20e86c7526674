/**
 * Tells which paths a task would find in this workstation's shared folders. The daemon mounts nothing: a pod asks for folders by
 * name, and the container runtime grants those that the owner has listed.
 *
 * A call to a file server that is down blocks one of Node's four I/O threads until the server returns. So look-ups take turns,
 * and a folder gets no more of them while one is overdue.
 */
import type { Stats } from "node:fs";
import { lstat, opendir, readlink } from "node:fs/promises";
import { posix } from "node:path";
import type { Envelope, Refusal } from "@dekuper/protocol";
import { type PathFinding, sharedFolderOf, unsharedPathOf } from "@dekuper/protocol";

/** A folder that pods find at `path`. They may also read the files of the user `uid` and of the group `gid`. */
export interface GrantedFolder {
  readonly path: string;
  readonly source: string;
  readonly uid?: number | undefined;
  readonly gid?: number | undefined;
}

const ANSWER_TIMEOUT_MS = 5_000;
const MAX_OVERDUE = 2;
const MAX_SYMLINK_HOPS = 8;
const [READ, SEARCH] = [4, 1];

export class SharedFolders {
  readonly #list: () => readonly GrantedFolder[];
  readonly #timeoutMs: number;
  readonly #look: typeof findPath;
  readonly #overdue = new Set<string>();
  #turn: Promise<unknown> = Promise.resolve();

  constructor(list: () => readonly GrantedFolder[], timeoutMs = ANSWER_TIMEOUT_MS, look = findPath) {
    this.#list = list;
    this.#timeoutMs = timeoutMs;
    this.#look = look;
  }

  paths(): string[] {
    return this.#list().map(({ path }) => path);
  }

  find(paths: readonly string[]): Promise<PathFinding[]> {
    const folders = this.#list();
    return Promise.all(
      paths.map((path) => {
        const found = this.#turn.then(() => this.#findInTime(path, folders));
        this.#turn = found;
        return found;
      }),
    );
  }

  /** Returns why a task could not read the paths that it needs. */
  async refusalOf({ sharedPaths }: Pick<Envelope, "sharedPaths">): Promise<Refusal | undefined> {
    if (sharedPaths === undefined) return undefined;
    const folders = this.paths();
    const unshared = unsharedPathOf(sharedPaths, folders);
    if (unshared !== undefined) return unshared;
    const found = await this.find(sharedPaths);
    const missing = sharedPaths.filter((path, at) => (found[at]?.readable ?? path) !== path);
    const silent = sharedPaths.find((_, at) => found[at]?.readable === undefined);
    return (
      unsharedPathOf(missing) ??
      (silent === undefined
        ? undefined
        : { reason: "folder-unavailable", needs: sharedFolderOf(silent, folders) ?? "" })
    );
  }

  async #findInTime(path: string, folders: readonly GrantedFolder[]): Promise<PathFinding> {
    const folder = grantOf(path, folders)?.path;
    if (folder === undefined || this.#overdue.has(folder) || this.#overdue.size >= MAX_OVERDUE) return {};
    const late = Promise.withResolvers<PathFinding>();
    using _timer = setTimeout(() => {
      this.#overdue.add(folder);
      late.resolve({});
    }, this.#timeoutMs);
    const found = this.#look(path, folders)
      .catch(() => ({}))
      .finally(() => this.#overdue.delete(folder));
    return await Promise.race([found, late.promise]);
  }
}

const grantOf = (path: string, folders: readonly GrantedFolder[]): GrantedFolder | undefined =>
  folders.find((folder) => sharedFolderOf(path, [folder.path]));

/** An empty folder counts as unavailable, because it is usually a mount point whose disk is missing. */
async function findPath(path: string, folders: readonly GrantedFolder[]): Promise<PathFinding> {
  const folder = grantOf(path, folders);
  if (folder === undefined || (await isEmpty(folder.source))) return {};
  let [readable, inPod] = [folder.path, folder.path];
  const names = path.slice(folder.path.length).split("/").filter(Boolean);
  for (const [at, name] of names.entries()) {
    const found = await resolve(`${inPod}/${name}`, folders, at === names.length - 1);
    if (typeof found !== "object") return { readable, ...(found === "private" && { isPrivate: true }) };
    [readable, inPod] = [`${readable}/${name}`, found.path];
  }
  return { readable };
}

async function isEmpty(folder: string): Promise<boolean> {
  await using entries = await opendir(folder, { bufferSize: 1 });
  return (await entries.read()) === null;
}

/** Follows a path as a pod would, in which a symlink leads somewhere only if it stays within the shared folders. */
async function resolve(
  path: string,
  folders: readonly GrantedFolder[],
  isLast: boolean,
  hops = 0,
): Promise<{ readonly path: string } | "missing" | "private"> {
  const folder = grantOf(path, folders);
  if (folder === undefined || hops > MAX_SYMLINK_HOPS) return "missing";
  const names = path.slice(folder.path.length).split("/").filter(Boolean);
  for (let depth = 0; depth <= names.length; depth++) {
    const onDisk = posix.join(folder.source, ...names.slice(0, depth));
    const stats = await lstat(onDisk).catch(() => undefined);
    if (stats === undefined) return "missing";
    if (stats.isSymbolicLink()) {
      if (depth === 0) return "missing";
      const parent = posix.join(folder.path, ...names.slice(0, depth - 1));
      const target = posix.resolve(parent, await readlink(onDisk), ...names.slice(depth));
      return resolve(target, folders, isLast, hops + 1);
    }
    const isEnd = isLast && depth === names.length;
    if (!isEnd && !stats.isDirectory()) return "missing";
    if (!allows(stats, folder, stats.isDirectory() ? SEARCH : READ)) return "private";
  }
  return { path };
}

function allows({ uid, gid, mode }: Stats, folder: GrantedFolder, access: number): boolean {
  const shift = uid === folder.uid ? 6 : gid === folder.gid ? 3 : 0;
  return ((mode >> shift) & access) !== 0;
}
