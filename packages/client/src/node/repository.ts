/**
 * Identifies a repository without running git, so that it is recognised after a move or in another clone. The first commit
 * would not do: shallow clones lack it, forks and copies of a template share it, and a new repository has none.
 */
import { createHash } from "node:crypto";
import { readFileSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, isAbsolute, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { projectRootOf } from "./project-root.ts";

/** A git repository, or the root folder of a project that does not use git. */
export interface Repository {
  /** The root path, with symlinks resolved. For a linked worktree, this is the root of the main worktree. */
  readonly root: string;
  /** The remote that it was cloned from, normalised to `host/owner/name` or a local path. */
  readonly remote?: string | undefined;
  readonly hasGit: boolean;
  /** The root's inode and creation time (`born`), which survive a move. The time is 0 if the file system does not record it. */
  readonly inode: string;
  readonly born: string;
}

const MAX_LABEL_LENGTH = 54;
/** Maximum length of a chain of local clones to follow to the original remote. */
const MAX_CLONE_DEPTH = 4;

export function realFolder(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return resolve(path); // the folder has been deleted
  }
}

/** Returns the root of a folder's project, with symlinks resolved. */
export function rootOf(folder: string): string {
  const real = realFolder(folder);
  return projectRootOf(real) ?? real;
}

export function repositoryOf(folder: string, hops = MAX_CLONE_DEPTH): Repository {
  const top = rootOf(folder);
  const [, linked = ".git"] = /^gitdir: *(.+)$/m.exec(readTextOrEmpty(join(top, ".git"))) ?? [];
  const own = resolve(top, linked);
  const common = resolve(own, readTextOrEmpty(join(own, "commondir")).trim());
  const root = common !== own && basename(common) === ".git" ? realFolder(dirname(common)) : top;
  const config = readTextOrEmpty(join(common, "config"));
  const url = remoteUrlIn(config);
  const facts = statSync(root, { bigint: true, throwIfNoEntry: false });
  return {
    root,
    remote: url === undefined ? undefined : normaliseRemote(url, root, hops),
    hasGit: config !== "",
    inode: `${facts?.ino ?? 0}`,
    born: `${facts?.birthtimeNs ?? 0}`,
  };
}

/** Returns the address of `origin`, or else of the first remote. */
function remoteUrlIn(config: string): string | undefined {
  const remotes = config.split(/^\s*(?=\[)/m).filter((section) => /^\[remote\s/i.test(section));
  const section = remotes.find((one) => /^\[remote\s+"origin"/i.test(one)) ?? remotes[0] ?? "";
  return /^\s*url\s*=\s*"?(.+?)"?\s*$/im.exec(section)?.[1];
}

/** Normalises a remote URL by dropping the protocol, credentials and port. A local clone inherits its source's remote, if any. */
function normaliseRemote(url: string, root: string, hops: number): string {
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

/** Returns the human-readable prefix of a project's name. */
export const labelOf = ({ root, remote }: Pick<Repository, "root" | "remote">): string =>
  basename(remote ?? root)
    .replace(/\.git$/, "")
    .slice(0, MAX_LABEL_LENGTH) || "root";

/** Returns a name unique to this repository and its clones. A different `salt` gives a different name. */
export function nameOfRepository(repository: Repository, salt = ""): string {
  const digest = createHash("sha256").update(`${repository.remote ?? repository.root}${salt}`);
  return `${labelOf(repository)}-${digest.digest("hex").slice(0, 8)}`;
}

/** Returns digests, of which a repository shares at least one with its clones, and with itself after a move. */
export function repositoryIdsOf({ remote, root, inode, born }: Repository): string[] {
  const facts = [remote, root, born === "0" ? undefined : `${inode} ${born}`];
  return facts.flatMap((fact) => (fact ? createHash("sha256").update(fact).digest("hex").slice(0, 16) : []));
}

/** Tells whether a repository is one that was seen before: at the same place, moved, or as another clone. */
export function isSameRepository(seen: Repository, now: Repository): boolean {
  const [hasInode, hasBirth] = [seen.inode === now.inode, seen.born === now.born && now.born !== "0"];
  if (hasInode && hasBirth) return true;
  if (seen.remote !== undefined && now.remote !== undefined) return seen.remote === now.remote;
  if (seen.root !== now.root) return seen.remote === now.root || seen.root === now.remote;
  // A folder without git may have been unpacked again. Some file systems preserve only the inode or the creation time.
  return !seen.hasGit || hasInode || hasBirth;
}

export function readTextOrEmpty(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
