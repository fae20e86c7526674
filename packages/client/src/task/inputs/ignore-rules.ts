/** Ignore rules in .gitignore syntax, which decide which project files are excluded from the upload. */

import { DekuperError, decodeFile, decodeText, msg, subject } from "@dekuper/protocol";
import ignore, { type Ignore } from "ignore";
import { folderContains, type ProjectFileSystem, relativePosixPath } from "./file-system.ts";

/** The rules from one ignore file, which apply to everything under `base`. */
interface IgnoreFile {
  readonly base: string;
  readonly lines: readonly string[];
  readonly rules: Ignore;
}

/** The stack of ignore files that apply in one folder. Files in deeper folders take precedence. */
export class IgnoreFileStack {
  /** The name of the ignore files, such as `.gitignore`. */
  readonly name: string;
  private readonly fs: ProjectFileSystem;
  private readonly ignoresCase: boolean;
  private readonly layers: readonly IgnoreFile[];
  /** Splits the text of an ignore file into rules. */
  private readonly linesOf: (text: string) => string[];

  constructor(
    fs: ProjectFileSystem,
    name: string,
    ignoresCase: boolean,
    layers: readonly IgnoreFile[] = [],
    linesOf = (text: string): string[] => text.split(/\r?\n/),
  ) {
    this.linesOf = linesOf;
    this.fs = fs;
    this.name = name;
    this.ignoresCase = ignoresCase;
    this.layers = layers;
  }

  /** Adds the rules of a file, if it exists. Throws `PATH_INVALID` if it cannot be read as text. */
  async withFile(path: string, base: string): Promise<IgnoreFileStack> {
    const bytes = await this.fs.read(path).catch((cause: unknown) => {
      throw new DekuperError("PATH_INVALID", msg`${subject("inputs")}the rules in ${path} cannot be read.`, {
        details: { field: "inputs", path },
        hint: "Change the file's permissions.",
        cause,
      });
    });
    if (!bytes?.length) return this;
    // For git too, a rule in another encoding matches nothing. In any other file, it would upload what it should exclude.
    const text = this.name === ".gitignore" ? decodeText(bytes) : decodeFile(bytes, path, "PATH_INVALID");
    return this.of([...this.layers, this.layer(base, this.linesOf(text.normalize()))]);
  }

  /** Returns the rules for a subfolder's entries. A rule that names the subfolder itself does not hide them. */
  enter(folder: string): Promise<IgnoreFileStack> {
    const layers = this.layers.map((layer) => {
      const path = this.asRule(layer.base, folder, true);
      if (path === "/" || !layer.rules.ignores(path)) return layer;
      return this.layer(layer.base, [...layer.lines, `!/${path.replace(/[\\*?[\] ]/g, "\\$&")}`]);
    });
    return this.of(layers).withFile(this.fs.path.join(folder, this.name), folder);
  }

  /** Returns a copy without the rules that exclude this path or one of its parent folders. */
  without(absolute: string, isFolder: boolean): IgnoreFileStack {
    return this.of(
      this.layers.map(({ base, lines }) => {
        const path = this.asRule(base, absolute, isFolder);
        const others = lines.filter((line) => !this.layer(base, [line]).rules.ignores(path));
        return this.layer(base, others);
      }),
    );
  }

  /** Returns true if an entry is excluded, false if a `!` rule re-includes it, and undefined if no rule matches. */
  ignores(absolute: string, isFolder: boolean): boolean | undefined {
    for (const { base, rules } of this.layers.toReversed()) {
      if (!folderContains(this.fs, base, this.fs.path.dirname(absolute))) continue;
      const { ignored, unignored } = rules.test(this.asRule(base, absolute, isFolder));
      if (ignored || unignored) return ignored;
    }
    return undefined;
  }

  /** Formats a path for the `ignore` package: relative, NFC-normalized, and with a trailing slash for a folder. */
  private asRule(base: string, absolute: string, isFolder: boolean): string {
    return relativePosixPath(this.fs, base, absolute).normalize() + (isFolder ? "/" : "");
  }

  private of(layers: readonly IgnoreFile[]): IgnoreFileStack {
    return new IgnoreFileStack(this.fs, this.name, this.ignoresCase, layers, this.linesOf);
  }

  private layer(base: string, lines: readonly string[]): IgnoreFile {
    const rules = ignore({ ignorecase: this.ignoresCase, allowRelativePaths: true }).add(lines);
    return { base, lines, rules };
  }
}

/** Decides which entries of one folder git ignores. */
export interface GitRules {
  /** Returns the names of the ignored entries. */
  ignored(entries: readonly { readonly name: string; readonly isFolder: boolean }[]): Promise<Set<string>>;
  /**
   * Returns a subfolder's rules. `isTakenIn` means that .dekuperignore re-includes the subfolder, so a git rule that
   * matches it must not hide its files.
   */
  enter(folder: string, isTakenIn: boolean): Promise<GitRules>;
}

/** Rules that the user has written for the upload. They take precedence over git's. */
export interface UploadRules {
  readonly ignores: IgnoreFileStack["ignores"];
  enter(folder: string): Promise<UploadRules>;
}

export const combineRules = (first: UploadRules, second: UploadRules): UploadRules => ({
  ignores: (absolute, isFolder) => first.ignores(absolute, isFolder) ?? second.ignores(absolute, isFolder),
  enter: async (folder) => combineRules(await first.enter(folder), await second.enter(folder)),
});

/** Drops the `!` rules of a tool that the task was not written for, so that they do not include what git ignores. */
export const onlyExcluding = (rules: UploadRules): UploadRules => ({
  ignores: (path, isFolder) => rules.ignores(path, isFolder) || undefined,
  enter: async (folder) => onlyExcluding(await rules.enter(folder)),
});

/**
 * Translates a .skyignore to .gitignore syntax. In a .skyignore, surrounding spaces are ignored, `data/raw` matches at any
 * depth, and `!` does not re-include files.
 */
function skyRulesOf(text: string): string[] {
  return text
    .split(/[\r\n]/)
    .map((line) => line.trim().replace(/^\.\//, ""))
    .filter((line) => line !== "" && !line.startsWith("#"))
    .map((line) => (line.startsWith("/") ? line : `**/${line}`));
}

/** `.dekuperignore` ignores case, so that `*.csv` also keeps `PATIENTS.CSV` private. */
export const dekuperRules = (fs: ProjectFileSystem): IgnoreFileStack =>
  new IgnoreFileStack(fs, ".dekuperignore", true);
export const dstackRules = (fs: ProjectFileSystem): IgnoreFileStack =>
  new IgnoreFileStack(fs, ".dstackignore", false);
export const skyPilotRules = (fs: ProjectFileSystem): IgnoreFileStack =>
  new IgnoreFileStack(fs, ".skyignore", false, [], skyRulesOf);

/** The rules that apply to the entries of one folder. */
export interface FolderRules {
  readonly own?: UploadRules | undefined;
  readonly git?: GitRules | undefined;
}

/** Applies git's ignore files without running git. `nested` returns the rules of a subfolder that is a repository of its own. */
export const gitRulesFromFiles = (
  fs: ProjectFileSystem,
  folder: string,
  rules: IgnoreFileStack,
  nested?: (folder: string) => Promise<GitRules | undefined>,
): GitRules => ({
  ignored: async (entries) =>
    new Set(
      entries.flatMap(({ name, isFolder }) =>
        rules.ignores(fs.path.join(folder, name), isFolder) ? name : [],
      ),
    ),
  enter: async (inner) =>
    (await nested?.(inner)) ?? gitRulesFromFiles(fs, inner, await rules.enter(inner), nested),
});
