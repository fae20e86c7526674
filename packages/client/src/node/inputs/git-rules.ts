import { basename, dirname, join, relative, sep } from "node:path";
import { parentsOf } from "@dekuper/project/files";
import type { TaskWarning } from "@dekuper/protocol";
import { isWithin } from "@dekuper/protocol/host";
import { type GitRules, gitRulesFromFiles, IgnoreFileStack } from "../../task/inputs/ignore-rules.ts";
import { GitError, runGit } from "../run-git.ts";
import { foldersAbove, localFileSystem } from "./disk.ts";
import { findGitRoot, gitFolderOf, readGitSettings } from "./git-settings.ts";

/** How many entries of a folder show whether all are ignored, if git cannot be asked. */
const MAX_SAMPLED_ENTRIES = 1_024;

export interface GitContext {
  readonly warn: (warning: TaskWarning) => void;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Returns git's ignore rules for a folder. Inside a repository, git itself is asked. If git is missing or fails, the
 * ignore files are parsed directly, and committed files that match a rule are excluded too. Rules that ignore the folder
 * itself are disregarded, because otherwise nothing would be uploaded.
 */
export async function gitRulesOf(folder: string, context: GitContext): Promise<GitRules> {
  const top = await findGitRoot(folder);
  if (top === undefined) return rulesWithoutGit(folder, await noRules().enter(folder), context);
  try {
    const kept = await gitLsFiles(folder, ["--cached", "--others"], context);
    if (kept.length > 0 || folder === top || !(await matchesRule(folder, context))) {
      const paths = kept.map((path) => path.replace(/\/$/, "").normalize());
      return new GitCommandRules(
        { root: folder, kept: new Set([...paths, ...paths.flatMap(parentsOf)]) },
        folder,
        context,
      );
    }
  } catch (error) {
    if (!(error instanceof GitError)) throw error;
    if (error.code !== "ENOENT")
      context.warn({
        kind: "git-failed",
        message: `git cannot list the files of ${top} (${error.message}). Files that match one of its rules are excluded, even committed ones.`,
      });
  }
  const { above, isIgnored } = await readInheritedRules(folder, top);
  const rules = isIgnored ? above.without(folder, true) : above;
  return rulesWithoutGit(folder, await rules.enter(folder), context);
}

/** Like `gitRulesOf`, but if git ignores everything in the folder, as with a data set, only the rules inside the folder apply. */
export async function gitRulesOfDataFolder(folder: string, context: GitContext): Promise<GitRules> {
  if ((await listKeptFiles(folder, context))?.length !== 0) return gitRulesOf(folder, context);
  return rulesWithoutGit(folder, await noRules().enter(folder), context);
}

/** Files that only describe a data set, or keep its folder in a repository. */
const PLACEHOLDER_NAME = /^(\.git|\.keep$|\.DS_Store$|readme|licen[cs]e)|\.dvc$/i;
const isContent = (path: string): boolean => !PLACEHOLDER_NAME.test(basename(path));

/** Returns git's rules for a folder that a task names, or none if git ignores all of its content, as with a data set. */
export async function gitRulesOfNamedFolder(
  folder: string,
  context: GitContext,
): Promise<GitRules | undefined> {
  const top = await findGitRoot(folder);
  if (top === undefined) return undefined;
  const kept = await listKeptFiles(folder, context);
  if (kept !== undefined) return kept.some(isContent) ? gitRulesOf(folder, context) : undefined;
  if ((await readInheritedRules(folder, top)).isIgnored) return undefined;
  const rules = await gitRulesOf(folder, context);
  const entries = (await localFileSystem.peek(folder, MAX_SAMPLED_ENTRIES)).filter(({ name }) =>
    isContent(name),
  );
  return (await rules.ignored(entries)).size < entries.length ? rules : undefined;
}

/** Returns the matches of a pattern that git ignores. If it ignores all of them, as with a data set, it returns none. */
export async function ignoredMatchesOf(paths: readonly string[], context: GitContext): Promise<Set<string>> {
  let folder = dirname(paths[0] ?? "");
  for (const path of paths)
    while (!isWithin(path, folder) && dirname(folder) !== folder) folder = dirname(folder);
  const rules = await gitRulesOfNamedFolder(folder, context);
  if (rules === undefined) return new Set();
  const entries = await Promise.all(
    paths.map(async (path) => ({
      name: relative(folder, path) || ".",
      isFolder: (await localFileSystem.stat(path)).isDirectory(),
    })),
  );
  const ignored = await rules.ignored(entries);
  const isMixed = entries.some(({ name }) => !ignored.has(name) && isContent(name));
  return new Set(isMixed ? [...ignored].map((name) => join(folder, name)) : []);
}

/** Tells whether git tracks any content of a folder. If git fails, it may. */
export const hasTrackedFiles = async (folder: string, context: GitContext): Promise<boolean> =>
  (await unlessGitFails(gitLsFiles(folder, ["--cached"], context)))?.some(isContent) ?? true;

/** Lists the files that git does not ignore in a folder. */
const listKeptFiles = (folder: string, context: GitContext): Promise<string[] | undefined> =>
  unlessGitFails(gitLsFiles(folder, ["--cached", "--others"], context));

const unlessGitFails = (listing: Promise<string[]>): Promise<string[] | undefined> =>
  listing.catch((error: unknown) => (error instanceof GitError ? undefined : Promise.reject(error)));

/** The output of `git ls-files` in `root`: the files that git does not ignore, and their parent folders. */
interface Listing {
  readonly root: string;
  readonly kept: ReadonlySet<string>;
}

/** Evaluates ignore rules by running git. */
class GitCommandRules implements GitRules {
  private readonly listing: Listing;
  private readonly folder: string;
  private readonly context: GitContext;

  constructor(listing: Listing, folder: string, context: GitContext) {
    this.listing = listing;
    this.folder = folder;
    this.context = context;
  }

  async ignored(entries: Parameters<GitRules["ignored"]>[0]): Promise<Set<string>> {
    const { root, kept } = this.listing;
    const pathOf = (name: string): string => relative(root, join(this.folder, name)).split(sep).join("/");
    // git does not list empty folders, so an unlisted entry is not necessarily ignored.
    const unlisted = entries.map(({ name }) => name).filter((name) => !kept.has(pathOf(name).normalize()));
    if (unlisted.length === 0) return new Set();
    const matching = await checkIgnore(root, unlisted.map(pathOf), this.context).catch((error: unknown) => {
      if (!(error instanceof GitError)) throw error;
      return new Set(unlisted.map((name) => pathOf(name).normalize()));
    });
    return new Set(unlisted.filter((name) => matching.has(pathOf(name).normalize())));
  }

  async enter(folder: string, isTakenIn: boolean): Promise<GitRules> {
    const { listing, context } = this;
    if ((await gitFolderOf(folder)) !== undefined) return gitRulesOf(folder, context);
    const top = isTakenIn && (await matchesRule(folder, context)) ? await findGitRoot(folder) : undefined;
    if (top === undefined) return new GitCommandRules(listing, folder, context);
    return rulesWithoutGit(
      folder,
      await (await readInheritedRules(folder, top)).above.enter(folder),
      context,
    );
  }
}

const rulesWithoutGit = (folder: string, rules: IgnoreFileStack, context: GitContext): GitRules =>
  gitRulesFromFiles(localFileSystem, folder, rules, async (inner) =>
    (await gitFolderOf(inner)) === undefined ? undefined : gitRulesOf(inner, context),
  );

const noRules = (ignoresCase = false): IgnoreFileStack =>
  new IgnoreFileStack(localFileSystem, ".gitignore", ignoresCase);

/** Reads the rules that a folder inherits in its repository, and tells whether they ignore the folder or an ancestor. */
async function readInheritedRules(
  folder: string,
  top: string,
): Promise<{ readonly above: IgnoreFileStack; readonly isIgnored: boolean }> {
  const { ruleFiles, ignoresCase } = await readGitSettings(top);
  let above = noRules(ignoresCase);
  for (const path of ruleFiles) above = await above.withFile(path, top);
  let isIgnored = false;
  const holders = foldersAbove(folder, top);
  for (const [depth, holder] of holders.entries()) {
    above = await above.enter(holder);
    isIgnored ||= above.ignores(holders[depth + 1] ?? folder, true) === true;
  }
  return { above, isIgnored };
}

/** Runs a read-only git command, without starting any program from the repository's configuration or fetching anything. */
async function runReadOnlyGit(
  folder: string,
  args: readonly string[],
  { signal }: GitContext,
  input = "",
): Promise<string[]> {
  const env = { GIT_OPTIONAL_LOCKS: "0", GIT_NO_LAZY_FETCH: "1", GIT_ALLOW_PROTOCOL: "none" };
  const answer = await runGit(["-C", folder, "-c", "core.fsmonitor=", ...args], { input, env, signal });
  return answer.split("\0").slice(0, -1);
}

const gitLsFiles = (folder: string, which: readonly string[], context: GitContext): Promise<string[]> =>
  runReadOnlyGit(folder, ["ls-files", "-z", "--exclude-standard", ...which], context);

/** Returns the paths below a folder that match a rule, committed or not. */
async function checkIgnore(
  folder: string,
  paths: readonly string[],
  context: GitContext,
): Promise<Set<string>> {
  const input = paths.map((path) => `./${path}\0`).join(""); // git treats a leading `:` as pathspec magic
  const args = ["check-ignore", "-z", "--stdin", "--no-index"];
  const matching = await runReadOnlyGit(folder, args, context, input).catch((error: unknown) => {
    if (error instanceof GitError && error.code === 1) return []; // no path matches
    throw error;
  });
  return new Set(matching.map((path) => path.slice("./".length).normalize()));
}

async function matchesRule(folder: string, context: GitContext): Promise<boolean> {
  const parent = join(folder, "..");
  return (await checkIgnore(parent, [relative(parent, folder)], context)).size > 0;
}
