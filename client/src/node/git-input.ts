import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { lutimes, mkdir, mkdtemp, readdir, rename, rm, stat, utimes } from "node:fs/promises";
import { homedir } from "node:os";
import { basename, join } from "node:path";
import { promisify } from "node:util";
import { DekuperError } from "@dekuper/protocol";
import { invalid } from "../task.ts";

/** Matches scheme and host first, so that the `@` in `git@host` is not read as a version. */
const ADDRESS = /^(?:git\+(?=https?:|ssh:|file:)|(?=git:))([a-z]+:\/\/[^/\s]*\/[^\s@]+)(?:@([\w][\w./-]*))?$/;
const COMMIT = /^[0-9a-f]{40}$/;
/** How long an unused checkout is kept, in milliseconds. */
const KEPT_MS = 30 * 86_400_000;

/** A commit's files on this machine. */
export interface Checkout {
  /** Folder with the files, without `.git`. */
  readonly folder: string;
  /** Name of the repository. */
  readonly name: string;
  readonly commit: string;
}

/** Tells whether an input is a git repository, such as `git+https://host/org/name@v1`. */
export const isRepository = (from: string): boolean => /^git(\+\w+)?:/.test(from);

/**
 * Gets the files of one commit into the user's cache, with git and the user's own login. `@` names a commit, tag or
 * branch; without it, the newest commit of the default branch counts. Throws `INPUT_MISSING` with git's error message.
 */
export async function checkOut(from: string, signal?: AbortSignal): Promise<Checkout> {
  const [, url, version = "HEAD"] = ADDRESS.exec(from) ?? [];
  if (url === undefined) throw invalid("inputs", from, "git+https://HOST/REPOSITORY@VERSION");
  const git = async (...args: string[]): Promise<string> => {
    const env = { ...process.env, GIT_TERMINAL_PROMPT: "0" };
    const { stdout } = await promisify(execFile)("git", args, { env, signal }).catch((cause) => {
      signal?.throwIfAborted();
      const words = `${cause.stderr ?? ""}`.trim().split("\n").at(-1) || cause.message;
      throw missing(from, words.replace(/\.$/, ""), cause);
    });
    return stdout.trim();
  };
  const commit = COMMIT.test(version)
    ? version
    : commitOf(await git("ls-remote", url, ...refsOf(version)), version);
  if (commit === undefined) throw missing(from, `there is no branch or tag ${version}`);
  const cache = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "dekuper", "git");
  const folder = join(cache, `${createHash("sha256").update(url).digest("hex").slice(0, 16)}-${commit}`);
  const found = { folder, name: basename(url, ".git"), commit };
  const now = new Date();
  if ((await utimes(folder, now, now).catch(() => "missing")) !== "missing") return found;
  await mkdir(cache, { recursive: true });
  await removeUnused(cache, now.getTime() - KEPT_MS);
  const staging = await mkdtemp(join(cache, "new-"));
  try {
    const [repository, files] = [join(staging, "git"), join(staging, "files")];
    await mkdir(files);
    await git("init", "--quiet", "--bare", repository);
    const own = [`--git-dir=${repository}`, `--work-tree=${files}`, "-c", "core.autocrlf=false"];
    await git(...own, "fetch", "--quiet", "--depth=1", url, commit);
    await git(...own, "checkout", "--quiet", "--force", commit, "--", ".");
    // The same commit is the same input on every machine.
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

const missing = (from: string, why: string, cause?: unknown) =>
  new DekuperError("INPUT_MISSING", `inputs: ${from}: ${why}.`, {
    details: { field: "inputs", from },
    hint: "`git ls-remote` with this address shows the repository's branches and tags. Commits need all 40 digits.",
    cause,
  });
