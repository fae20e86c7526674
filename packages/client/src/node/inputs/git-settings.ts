import { readFile, stat } from "node:fs/promises";
import { homedir } from "node:os";
import { dirname, join, resolve } from "node:path";

/** The settings, apart from .gitignore files, that determine which files git ignores in a repository. */
export interface GitSettings {
  /** The global ignore file and `info/exclude`. Later entries take precedence. */
  readonly ruleFiles: readonly string[];
  readonly ignoresCase: boolean;
}

/** Maximum depth of `include` in git's settings, as in git. */
const MAX_INCLUDE_DEPTH = 10;

const readTextOrEmpty = (path: string): Promise<string> => readFile(path, "utf8").catch(() => "");
const resolveConfigPath = (text: string, folder: string): string =>
  resolve(folder, text.replace(/^~(?=\/)/, homedir()));

/** Returns the folder with git's data, if `folder` is the top of a repository, a submodule or a worktree. */
export async function gitFolderOf(folder: string): Promise<string | undefined> {
  const [, linked] = /^gitdir: *(.+)$/m.exec(await readTextOrEmpty(join(folder, ".git"))) ?? [];
  if (linked !== undefined) return resolve(folder, linked);
  return (await stat(join(folder, ".git", "HEAD")).catch(() => undefined)) && join(folder, ".git");
}

/** Returns the root of the repository that contains a folder. */
export async function findGitRoot(folder: string): Promise<string | undefined> {
  if ((await gitFolderOf(folder)) !== undefined) return folder;
  return dirname(folder) === folder ? undefined : findGitRoot(dirname(folder));
}

/** Reads a repository's settings without running git. `includeIf` conditions are not evaluated: every such file's rules apply. */
export async function readGitSettings(top: string): Promise<GitSettings> {
  const own = (await gitFolderOf(top)) ?? join(top, ".git");
  const common = resolve(own, (await readTextOrEmpty(join(own, "commondir"))).trim());
  const { XDG_CONFIG_HOME, GIT_CONFIG_GLOBAL, GIT_CONFIG_SYSTEM, GIT_CONFIG_NOSYSTEM } = process.env;
  const user = join(XDG_CONFIG_HOME || join(homedir(), ".config"), "git");
  let global = join(user, "ignore");
  const conditional: string[] = [];
  let ignoresCase = false;
  const visit = async (path: string, depth: number, isConditional: boolean): Promise<void> => {
    for (const [name, value] of parseGitConfig(await readTextOrEmpty(path))) {
      if (name === "core.ignorecase") ignoresCase = /^(true|yes|on|1)$/i.test(value);
      else if (name === "core.excludesfile" && isConditional) conditional.push(resolveConfigPath(value, top));
      else if (name === "core.excludesfile") global = resolveConfigPath(value, top);
      else if (/^include(if)?\.path$/.test(name) && depth < MAX_INCLUDE_DEPTH)
        await visit(
          resolveConfigPath(value, dirname(path)),
          depth + 1,
          isConditional || name === "includeif.path",
        );
    }
  };
  for (const path of [
    ...(GIT_CONFIG_NOSYSTEM ? [] : [GIT_CONFIG_SYSTEM ?? "/etc/gitconfig"]),
    ...(GIT_CONFIG_GLOBAL ? [GIT_CONFIG_GLOBAL] : [join(user, "config"), join(homedir(), ".gitconfig")]),
    join(common, "config"),
  ])
    await visit(path, 0, false);
  return { ruleFiles: [global, ...conditional, join(common, "info", "exclude")], ignoresCase };
}

/** Yields the settings of one file as `section.key` in lower case, and the value. */
function* parseGitConfig(text: string): Generator<readonly [string, string]> {
  let section = "";
  for (const line of text.split(/\r?\n/)) {
    const [, opened, key, value = "true"] =
      /^\s*(?:\[([\w.-]+)(?:\s+"(?:[^"\\]|\\.)*")?\]\s*)?(?:([\w-]+)\s*(?:=((?:"[^"]*"|[^"#;])*))?)?/.exec(
        line,
      ) ?? [];
    section = opened ?? section;
    if (key !== undefined) yield [`${section}.${key}`.toLowerCase(), value.trim().replace(/\\(.)|"/g, "$1")];
  }
}
