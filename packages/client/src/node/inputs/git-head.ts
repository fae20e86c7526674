import { GitError, type GitOptions, runGit } from "../run-git.ts";
import type { TreeEntry } from "./git-formats.ts";

/** The commit that is checked out in a folder. Paths are relative to that folder, which may be below the repository's root. */
export interface GitHead {
  readonly id: string;
  /** The length of the abbreviated id, which grows with the history. */
  readonly abbrev: number;
  /** The branch's full name, or `HEAD` if none is checked out. */
  readonly ref: string;
  /** The text of the commit object. */
  readonly commit: string;
  /** The tags of this commit. Only annotated ones have a date. */
  readonly tags: readonly { readonly name: string; readonly date: string }[];
  readonly entries: readonly (TreeEntry & { readonly change?: "modified" | "deleted" | undefined })[];
  readonly submodules: readonly string[];
}

/** Returns functions that run git in a checkout without changing it. They throw `GitError`. */
export function openCheckout(folder: string, signal?: AbortSignal) {
  const git = (args: readonly string[], options: GitOptions = {}): Promise<string> =>
    runGit(["-C", folder, "-c", "core.fsmonitor=", "--no-replace-objects", ...args], {
      ...options,
      env: { GIT_OPTIONAL_LOCKS: "0", ...options.env },
      signal,
    });
  const settingNames = async (pattern: string, ...source: string[]): Promise<string[]> =>
    fieldsOf(
      (await git(["config", ...source, "-z", "--name-only", "--get-regexp", pattern]).catch(
        unlessGitError,
      )) ?? "",
    );
  /** For a command that reads the working tree. Reading a project must not start programs that its repository configures. */
  const withoutFilters = async (args: readonly string[]): Promise<string> =>
    git(args, { env: blankSettings(await settingNames("^filter[.]", "--local", "--includes")) });
  return { git, settingNames, withoutFilters };
}

/** Reads a checkout's commit. Returns undefined if it has none, or if git is missing or fails. */
export async function readGitHead(folder: string, signal?: AbortSignal): Promise<GitHead | undefined> {
  const { git, settingNames, withoutFilters } = openCheckout(folder, signal);
  try {
    const names = await git(["rev-parse", "--show-prefix", "HEAD", "--symbolic-full-name", "HEAD"]);
    const [prefix = "", id = "", ref = ""] = names.split("\n");
    const [short, commit, tags, tree, status] = await Promise.all([
      git(["rev-parse", "--short", id]),
      git(["cat-file", "commit", id]),
      git(["for-each-ref", "--points-at", id, "--format=%(refname:strip=2) %(taggerdate:raw)", "refs/tags"]),
      git(["ls-tree", "-r", "-z", id]),
      withoutFilters(["status", "--porcelain", "-z", "-uno", "--no-renames", "--ignore-submodules", "."]),
    ]);
    const changes = new Map(
      fieldsOf(status).map(
        (line) => [line.slice(3 + prefix.length), /^.?D/.test(line) ? "deleted" : "modified"] as const,
      ),
    );
    const entries = fieldsOf(tree).map((line) => {
      const [, mode = "", id = "", path = ""] = /^(\d+) \w+ (\w+)\t(.*)$/s.exec(line) ?? [];
      return { mode, id, path, change: changes.get(path) };
    });
    const modules = entries.some(({ path }) => path === ".gitmodules")
      ? await settingNames("^submodule[.].*[.]path$", "--file", ".gitmodules")
      : [];
    return {
      id,
      abbrev: short.trim().length,
      ref: ref || "HEAD",
      commit,
      tags: [...tags.matchAll(/^(\S+) (.*)$/gm)].map(([, name = "", date = ""]) => ({ name, date })),
      entries,
      submodules: modules.map((name) => name.replace(/^submodule\.|\.path$/g, "")),
    };
  } catch (error) {
    return unlessGitError(error);
  }
}

export const fieldsOf = (output: string): string[] => output.split("\0").slice(0, -1);

export function unlessGitError(error: unknown): undefined {
  if (!(error instanceof GitError)) throw error;
}

/** Returns the variables that give these settings an empty value. */
function blankSettings(names: readonly string[]): Record<string, string> {
  const first = Number(process.env.GIT_CONFIG_COUNT ?? 0);
  return Object.fromEntries([
    ["GIT_CONFIG_COUNT", `${first + names.length}`],
    ...names.flatMap((name, at) => [
      [`GIT_CONFIG_KEY_${first + at}`, name],
      [`GIT_CONFIG_VALUE_${first + at}`, ""],
    ]),
  ]);
}
