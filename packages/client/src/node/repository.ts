/** Tells one repository from another, without running git. */
import { createHash } from "node:crypto";
import { readFileSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, isAbsolute, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { projectRootOf } from "./project-root.ts";

/** A repository, or without git the folder that stands for one. */
export interface Repository {
  /** Path without links. For a worktree it is that of the main one. */
  readonly root: string;
  /** Where it was cloned from, the same in each spelling: `host/owner/name`, or a path. */
  readonly remote?: string | undefined;
  readonly hasGit: boolean;
  /** The root's inode and its time of birth, which a move keeps. The time is 0 where the disk has none. */
  readonly inode: string;
  readonly born: string;
}

const LABEL_LENGTH = 54;
/** Maximum number of clones of clones to follow. */
const MAX_HOPS = 4;

export function realFolder(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return resolve(path); // it has been deleted since
  }
}

/** Returns the root of a folder's project, without links. */
export function rootOf(folder: string): string {
  const real = realFolder(folder);
  return projectRootOf(real) ?? real;
}

export function repositoryOf(folder: string, hops = MAX_HOPS): Repository {
  const top = rootOf(folder);
  const [, linked = ".git"] = /^gitdir: *(.+)$/m.exec(textOf(join(top, ".git"))) ?? [];
  const own = resolve(top, linked);
  const common = resolve(own, textOf(join(own, "commondir")).trim());
  const root = common !== own && basename(common) === ".git" ? realFolder(dirname(common)) : top;
  const config = textOf(join(common, "config"));
  const url = urlIn(config);
  const facts = statSync(root, { bigint: true, throwIfNoEntry: false });
  return {
    root,
    remote: url === undefined ? undefined : remoteOf(url, root, hops),
    hasGit: config !== "",
    inode: `${facts?.ino ?? 0}`,
    born: `${facts?.birthtimeNs ?? 0}`,
  };
}

/** Returns the address of `origin`, or else of the first remote. */
function urlIn(config: string): string | undefined {
  const remotes = config.split(/^\s*(?=\[)/m).filter((section) => /^\[remote\s/i.test(section));
  const section = remotes.find((one) => /^\[remote\s+"origin"/i.test(one)) ?? remotes[0] ?? "";
  return /^\s*url\s*=\s*"?(.+?)"?\s*$/im.exec(section)?.[1];
}

/** Drops the protocol, the login and the port. A clone of a folder has the remote of that folder, if there is one. */
function remoteOf(url: string, root: string, hops: number): string {
  const local = /^file:\/\/\//.test(url) ? fileURLToPath(url) : url;
  const [, host, path = ""] = isAbsolute(local)
    ? []
    : (/^[\w+]+:\/\/(?:[^/]*@)?([^/]+?)(?::\d+)?\/(.*)$/.exec(url) ??
      /^(?:[^/]*@)?([^/:]+):(.*)$/.exec(url) ??
      []);
  if (host !== undefined)
    return `${host.replace(/^(ssh|altssh|www)\./, "")}/${path.replace(/^\/|(\.git)?\/?$/g, "")}`.toLowerCase();
  const source = realFolder(resolve(root, local)).replace(/[/\\]\.git$/, "");
  const other = hops > 0 ? repositoryOf(source, hops - 1) : undefined;
  return (other?.root === source ? other.remote : undefined) ?? source;
}

/** The first part of a project's name, for people. */
export const labelOf = ({ root, remote }: Pick<Repository, "root" | "remote">): string =>
  basename(remote ?? root)
    .replace(/\.git$/, "")
    .slice(0, LABEL_LENGTH) || "root";

/** Returns a name that only this repository and its clones have. `salt` makes another one. */
export function nameOfRepository(repository: Repository, salt = ""): string {
  const digest = createHash("sha256").update(`${repository.remote ?? repository.root}${salt}`);
  return `${labelOf(repository)}-${digest.digest("hex").slice(0, 8)}`;
}

/** Tells whether a repository is one that was seen before: at the same place, moved, or as another clone. */
export function isSameRepository(seen: Repository, now: Repository): boolean {
  const [hasInode, hasBirth] = [seen.inode === now.inode, seen.born === now.born && now.born !== "0"];
  if (hasInode && hasBirth) return true;
  if (seen.remote !== undefined && now.remote !== undefined) return seen.remote === now.remote;
  if (seen.root !== now.root) return seen.remote === now.root || seen.root === now.remote;
  // A folder without git may be unpacked anew. Some disks keep only one of the two marks.
  return !seen.hasGit || hasInode || hasBirth;
}

function textOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
