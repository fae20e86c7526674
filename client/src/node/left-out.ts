import { readdir, readFile } from "node:fs/promises";
import { basename, dirname, join, relative, sep } from "node:path";
import ignore, { type Ignore } from "ignore";
import { OWN_FOLDER } from "./folder-state.ts";

/** Names of files with rules in the syntax of .gitignore. Within a folder, the later one takes precedence. */
const RULE_FILES = [".gitignore", ".dekuperignore"];
/** Secrets, which are sent only if the task file names them. No rule and no link brings them in. */
const SECRETS = ignore().add([
  ...[".env", ".env.*", "!.env.example", ".netrc", ".ssh/", ".aws/", ".gnupg/", ".kube/"],
  ...[
    "**/.docker/config.json",
    "**/.config/dekuper/",
    "**/huggingface/token",
    "**/huggingface/stored_tokens",
  ],
]);
/** Version control data and installed packages, which are sent only if the task file names them. */
const TOOLS = [".git", "node_modules", OWN_FOLDER];
/** Files that identify a virtual environment or the result of an earlier run. */
const MADE_HERE = ["pyvenv.cfg", "conda-meta", OWN_FOLDER];

/** Decides which entries of an input folder are left out, by the rules in that folder and its subfolders. */
export class Rules {
  private readonly folder: string;
  private readonly rules: Ignore;
  private readonly above: Rules | undefined;

  private constructor(folder: string, rules: Ignore, above?: Rules) {
    this.folder = folder;
    this.rules = rules;
    this.above = above;
  }

  /** Returns the rules for a folder's entries. `names` are all its entries. */
  static async of(folder: string, names: readonly string[], above?: Rules): Promise<Rules> {
    const files = RULE_FILES.filter((name) => names.includes(name));
    if (above !== undefined && files.length === 0) return above;
    const rules = ignore();
    for (const name of files) rules.add(await readFile(join(folder, name), "utf8"));
    return new Rules(folder, rules, above);
  }

  /**
   * Returns the rules of the folders from `project` down to an input. Returns none if they leave out all of the input, such as
   * `data/` or `data/*`, because the task file names it.
   */
  static async around(input: string, project: string): Promise<Rules | undefined> {
    const holders: string[] = [];
    for (let path = input; path.startsWith(project + sep); path = dirname(path))
      holders.unshift(dirname(path));
    let rules: Rules | undefined;
    for (const holder of holders) rules = await Rules.of(holder, await readdir(holder), rules);
    return rules?.ignores(join(input, "any name"), false) ? undefined : rules;
  }

  /** Tells whether a rule leaves an entry out. */
  ignores(absolute: string, isFolder: boolean): boolean {
    const { ignored, unignored } = this.rules.test(asRule(relative(this.folder, absolute), isFolder));
    return ignored || (!unignored && this.above?.ignores(absolute, isFolder) === true);
  }
}

/** Tells whether a path is a usual place of secrets, or lies in one. */
export const isSecret = (path: string, isFolder: boolean): boolean =>
  SECRETS.ignores(asRule(`input${sep}${path}`, isFolder));

/** Tells whether an entry of the input `root` is sent only if the task file names it. */
export const isPrivate = (root: string, absolute: string, isFolder: boolean): boolean =>
  TOOLS.includes(basename(absolute)) ||
  isSecret(isSecret(root, true) ? relative(root, absolute) : absolute, isFolder);

/** Writes a path as `ignore` takes it: relative, with `/` between names and after a folder. */
const asRule = (path: string, isFolder: boolean) =>
  path
    .split(sep)
    .filter((name) => !/^(|\.\.|\w:)$/.test(name))
    .join("/") + (isFolder ? "/" : "");

/** Tells whether a folder with these entries is a virtual environment or the result of an earlier run. */
export function isMadeHere(names: readonly string[]): boolean {
  return names.some((name) => MADE_HERE.includes(name));
}
