import { createHash } from "node:crypto";
import { lstat, lutimes, mkdir, mkdtemp, readdir, rename, rm, stat, utimes } from "node:fs/promises";
import { homedir } from "node:os";
import { basename, join, relative } from "node:path";
import { DekuperError, decodeText, invalidFieldError, msg, subject } from "@dekuper/protocol";
import { isLfsPointer, lfsPointersError, mayBeLfsPointer } from "../../task/inputs/lfs.ts";
import type { Checkout, ClientFetchedSource } from "../../task/sources/source.ts";
import { GitError, runGit } from "../run-git.ts";
import { readFirstBytesSync } from "../source-file.ts";

/** Matches scheme and host first, so that the `@` in `git@host` is not read as a version. */
const GIT_URL_PATTERN =
  /^(?:git\+(?=https?:|ssh:|file:)|(?=git:))([a-z]+:\/\/[^/\s]*\/[^\s@]+)(?:@([\w][\w./+-]*))?$/;
const COMMIT_HASH_PATTERN = /^[0-9a-f]{40}$/;
/** How long an unused checkout is kept, in milliseconds. */
const CHECKOUT_RETENTION_MS = 30 * 86_400_000;
/** Makes git fetch Git LFS files, even if `git lfs install` never ran. */
const LFS_FILTER_ARGS = ["-c", "filter.lfs.process=git-lfs filter-process", "-c", "filter.lfs.required=true"];

const LIST_VERSIONS_HINT =
  "`git ls-remote` with this address shows the repository's branches and tags. Commits need all 40 digits.";
const INSTALL_LFS_HINT = "Install git-lfs, then run the command again.";
const LFS_FAILED_HINT =
  "If the repository uses Git LFS, `git lfs pull` in a clone of it shows why its files do not arrive.";
const LFS_NOT_TRACKED_HINT =
  "git-lfs did not replace them: see .gitattributes and `lfs.fetchexclude`. Or clone the repository and name its folder.";

/** A git repository at a commit, such as `git+https://host/org/name@v1`. */
export const gitSource: ClientFetchedSource = {
  pattern: /^git(\+\w+)?:\/\//,
  usage: "git+https://HOST/REPOSITORY",
  checkOut,
};

/**
 * Checks out one commit into the user's cache, using git and the user's own credentials. `@` selects a commit, tag or
 * branch, and the default is the head of the default branch. Throws `INPUT_MISSING` with git's message if git fails, and
 * also if the checkout contains Git LFS pointers instead of files.
 */
async function checkOut(from: string, signal?: AbortSignal): Promise<Checkout> {
  const [, url, version = "HEAD"] = GIT_URL_PATTERN.exec(from) ?? [];
  const shown = redactCredentials(from);
  if (url === undefined) throw invalidFieldError("inputs", shown, "git+https://HOST/REPOSITORY@VERSION");
  const git = async (...args: string[]): Promise<string> => {
    const answer = await runGit(args, { env: { GIT_LFS_SKIP_SMUDGE: "0" }, signal }).catch(
      (error: unknown) => {
        if (!(error instanceof GitError)) throw error;
        throw inputMissingError(
          shown,
          redactCredentials(error.message),
          args.includes("filter.lfs.required=true") ? LFS_FAILED_HINT : LIST_VERSIONS_HINT,
        );
      },
    );
    return answer.trim();
  };
  const commit = COMMIT_HASH_PATTERN.test(version)
    ? version
    : commitOf(await git("ls-remote", url, ...refsOf(version)), version);
  if (commit === undefined)
    throw inputMissingError(shown, `there is no branch or tag ${version}`, LIST_VERSIONS_HINT);
  const cache = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "dekuper", "git");
  const folder = join(cache, `${createHash("sha256").update(url).digest("hex").slice(0, 16)}-${commit}`);
  const address = redactCredentials(from.slice(0, from.indexOf(url)) + url);
  const found = { folder, name: basename(url, ".git"), address, commit };
  const now = new Date();
  if ((await utimes(folder, now, now).catch(() => "missing")) !== "missing") {
    // Checkouts that release 0.1.0 has cached may contain Git LFS pointers.
    if ((await findLfsPointers(folder)).length === 0) return found;
    await rm(folder, { recursive: true, force: true });
  }
  await mkdir(cache, { recursive: true });
  await removeUnused(cache, now.getTime() - CHECKOUT_RETENTION_MS);
  const staging = await mkdtemp(join(cache, "new-"));
  try {
    const [repository, files] = [join(staging, "git"), join(staging, "files")];
    await mkdir(files);
    await git("init", "--quiet", "--bare", repository);
    const own = [`--git-dir=${repository}`, `--work-tree=${files}`, "-c", "core.autocrlf=false"];
    await git(...own, "fetch", "--quiet", "--depth=1", url, commit);
    const hasLfs = await runGit(["lfs", "version"], { signal }).then(Boolean, () => false);
    if (hasLfs) await git(...own, "remote", "add", "origin", url); // git-lfs derives its server from the remote
    await git(
      ...own,
      ...(hasLfs ? LFS_FILTER_ARGS : []),
      "checkout",
      "--quiet",
      "--force",
      commit,
      "--",
      ".",
    );
    const pointers = (await findLfsPointers(files)).map((path) => `${found.name}/${path}`);
    if (pointers.length > 0)
      throw lfsPointersError(pointers, hasLfs ? LFS_NOT_TRACKED_HINT : INSTALL_LFS_HINT);
    // Set all file times to the commit time, so that a commit gives identical inputs on every machine.
    const time = Number(await git(...own, "log", "-1", "--format=%ct", commit));
    for (const path of await readdir(files, { recursive: true }))
      await lutimes(join(files, path), time, time);
    await rename(files, folder).catch(async (error) => {
      if (!(await stat(folder).catch(() => undefined))) throw error; // another process was faster
    });
    return found;
  } finally {
    await rm(staging, { recursive: true, force: true });
  }
}

/** Removes credentials from the URLs in a text. User names may be tokens and are removed too, except in SSH URLs. */
function redactCredentials(text: string): string {
  return text.replace(/([a-z]+):\/\/([^/\s]*)@/gi, (_, scheme: string, login: string) =>
    scheme === "ssh" ? `ssh://${login.split(":")[0]}@` : `${scheme}://`,
  );
}

/** Lists the Git LFS pointer files in a checkout. */
async function findLfsPointers(folder: string): Promise<string[]> {
  const pointers: string[] = [];
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile() && isPointerFile(path, (await lstat(path)).size))
      pointers.push(relative(folder, path));
  }
  return pointers.sort();
}

/** Removes checkouts unused since `since` (Unix milliseconds), and leftovers of killed processes. */
async function removeUnused(cache: string, since: number): Promise<void> {
  for (const name of await readdir(cache)) {
    const path = join(cache, name);
    const { mtimeMs = since } = (await stat(path).catch(() => undefined)) ?? {};
    if (mtimeMs < since) await rm(path, { recursive: true, force: true });
  }
}

/** The names that a version can have in a repository. `^{}` marks the commit that an annotated tag points at. */
const refsOf = (version: string) => [
  `refs/tags/${version}^{}`,
  `refs/tags/${version}`,
  `refs/heads/${version}`,
  version,
];

/** Finds a tag or branch in the answer of `git ls-remote`. */
function commitOf(answer: string, version: string): string | undefined {
  const commits = new Map(answer.split("\n").map((line) => line.split("\t").reverse() as [string, string]));
  return refsOf(version)
    .map((name) => commits.get(name))
    .find((commit) => commit !== undefined);
}

const inputMissingError = (from: string, why: string, hint: string): DekuperError =>
  new DekuperError("INPUT_MISSING", msg`${subject("inputs")}${from}: ${why}.`, {
    details: { field: "inputs", from },
    hint,
  });

const isPointerFile = (path: string, size: number): boolean =>
  mayBeLfsPointer(size) && isLfsPointer(decodeText(readFirstBytesSync(path, size)));
