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

/** Reads a checkout without changing it. Returns undefined if there is no commit, or if git is missing or fails. */
export async function readGitHead(folder: string, signal?: AbortSignal): Promise<GitHead | undefined> {
  const git = (args: readonly string[], env?: GitOptions["env"]): Promise<string> =>
    runGit(["-C", folder, "-c", "core.fsmonitor=", "--no-replace-objects", ...args], {
      env: { GIT_OPTIONAL_LOCKS: "0", ...env },
      signal,
    });
  const settingNames = async (pattern: string, ...source: string[]): Promise<string[]> =>
    fieldsOf(
      (await git(["config", ...source, "-z", "--name-only", "--get-regexp", pattern]).catch(
        unlessGitError,
      )) ?? "",
    );
  try {
    const [names, filters] = await Promise.all([
      git(["rev-parse", "--show-prefix", "HEAD", "--symbolic-full-name", "HEAD"]),
      settingNames("^filter[.]", "--local", "--includes"),
    ]);
    const [prefix = "", id = "", ref = ""] = names.split("\n");
    const [short, commit, tags, tree, status] = await Promise.all([
      git(["rev-parse", "--short", id]),
      git(["cat-file", "commit", id]),
      git(["for-each-ref", "--points-at", id, "--format=%(refname:strip=2) %(taggerdate:raw)", "refs/tags"]),
      git(["ls-tree", "-r", "-z", id]),
      // Reading a project must not start programs that its repository configures.
      git(
        ["status", "--porcelain", "-z", "-uno", "--no-renames", "--ignore-submodules", "."],
        blankSettings(filters),
      ),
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

const fieldsOf = (output: string): string[] => output.split("\0").slice(0, -1);

function unlessGitError(error: unknown): undefined {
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
