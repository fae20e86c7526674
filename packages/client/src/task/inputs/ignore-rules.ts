/** Ignore rules in the syntax of .gitignore, which decide what the project reader excludes. */

import { DekuperError } from "@dekuper/protocol";
import { decodeText, msg, subject } from "@dekuper/protocol/internal";
import ignore, { type Ignore } from "ignore";
import { contains, type ProjectFileSystem, slashPath } from "./file-system.ts";

/** The rules of one file. They hold below `base`. */
interface Layer {
  readonly base: string;
  readonly lines: readonly string[];
  readonly rules: Ignore;
}

/** The rules of files in the syntax of .gitignore that hold in one folder. A deeper file takes precedence. */
export class RuleFiles {
  /** Name of such files, such as `.gitignore`. */
  readonly name: string;
  private readonly fs: ProjectFileSystem;
  private readonly ignoresCase: boolean;
  private readonly layers: readonly Layer[];
  /** Splits such a file into rules. */
  private readonly linesOf: (text: string) => string[];

  constructor(
    fs: ProjectFileSystem,
    name: string,
    ignoresCase: boolean,
    layers: readonly Layer[] = [],
    linesOf = (text: string): string[] => text.split(/\r?\n/),
  ) {
    this.linesOf = linesOf;
    this.fs = fs;
    this.name = name;
    this.ignoresCase = ignoresCase;
    this.layers = layers;
  }

  /** Adds the rules of a file, if it exists. Throws `PATH_INVALID` if it cannot be read. */
  async withFile(path: string, base: string): Promise<RuleFiles> {
    const bytes = await this.fs.read(path).catch((cause: unknown) => {
      throw new DekuperError("PATH_INVALID", msg`${subject("inputs")}the rules in ${path} cannot be read.`, {
        details: { field: "inputs", path },
        hint: "Change the file's permissions.",
        cause,
      });
    });
    if (!bytes?.length) return this;
    return this.of([...this.layers, this.layer(base, this.linesOf(decodeText(bytes).normalize()))]);
  }

  /** Returns the rules for a subfolder's entries. A rule that names the subfolder itself does not hide them. */
  enter(folder: string): Promise<RuleFiles> {
    const layers = this.layers.map((layer) => {
      const path = this.asRule(layer.base, folder, true);
      if (path === "/" || !layer.rules.ignores(path)) return layer;
      return this.layer(layer.base, [...layer.lines, `!/${path.replace(/[\\*?[\] ]/g, "\\$&")}`]);
    });
    return this.of(layers).withFile(this.fs.path.join(folder, this.name), folder);
  }

  /** Drops each rule that leaves out this path or one of its folders. */
  without(absolute: string, isFolder: boolean): RuleFiles {
    return this.of(
      this.layers.map(({ base, lines }) => {
        const path = this.asRule(base, absolute, isFolder);
        const others = lines.filter((line) => !this.layer(base, [line]).rules.ignores(path));
        return this.layer(base, others);
      }),
    );
  }

  /** True if the rules leave an entry out, false if one with `!` takes it in, and undefined if none matches. */
  ignores(absolute: string, isFolder: boolean): boolean | undefined {
    for (const { base, rules } of this.layers.toReversed()) {
      if (!contains(this.fs, base, this.fs.path.dirname(absolute))) continue;
      const { ignored, unignored } = rules.test(this.asRule(base, absolute, isFolder));
      if (ignored || unignored) return ignored;
    }
    return undefined;
  }

  /** Writes a path as `ignore` expects it: relative, with a trailing slash for a folder, and with composed accents. */
  private asRule(base: string, absolute: string, isFolder: boolean): string {
    return slashPath(this.fs, base, absolute).normalize() + (isFolder ? "/" : "");
  }

  private of(layers: readonly Layer[]): RuleFiles {
    return new RuleFiles(this.fs, this.name, this.ignoresCase, layers, this.linesOf);
  }

  private layer(base: string, lines: readonly string[]): Layer {
    const rules = ignore({ ignorecase: this.ignoresCase, allowRelativePaths: true }).add(lines);
    return { base, lines, rules };
  }
}

/** Decides which entries of one folder git ignores. */
export interface GitRules {
  /** Returns the names of the ignored entries. */
  ignored(entries: readonly { readonly name: string; readonly isFolder: boolean }[]): Promise<Set<string>>;
  /** Returns the rules of a subfolder. `isTakenIn`: .dekuperignore sends it, so a rule that names it must not hide its files. */
  enter(folder: string, isTakenIn: boolean): Promise<GitRules>;
}

/** Rules that the user has written for the upload. They take precedence over git's. */
export interface OwnRules {
  readonly ignores: RuleFiles["ignores"];
  enter(folder: string): Promise<OwnRules>;
}

export const both = (first: OwnRules, second: OwnRules): OwnRules => ({
  ignores: (absolute, isFolder) => first.ignores(absolute, isFolder) ?? second.ignores(absolute, isFolder),
  enter: async (folder) => both(await first.enter(folder), await second.enter(folder)),
});

/**
 * Rewrites the lines of a .skyignore in the syntax of .gitignore. There, spaces around a line do not count, `data/raw` holds at
 * every depth, and `!` takes nothing back in.
 */
function skyRulesOf(text: string): string[] {
  return text
    .split(/[\r\n]/)
    .map((line) => line.trim().replace(/^\.\//, ""))
    .filter((line) => line !== "" && !line.startsWith("#"))
    .map((line) => (line.startsWith("/") ? line : `**/${line}`));
}

/** `.dekuperignore` ignores case, so that `*.csv` also keeps `PATIENTS.CSV` private. */
export const dekuperRules = (fs: ProjectFileSystem): RuleFiles => new RuleFiles(fs, ".dekuperignore", true);
export const dstackRules = (fs: ProjectFileSystem): RuleFiles => new RuleFiles(fs, ".dstackignore", false);
export const skyPilotRules = (fs: ProjectFileSystem): RuleFiles =>
  new RuleFiles(fs, ".skyignore", false, [], skyRulesOf);

/** The rules that apply to the entries of one folder. */
export interface FolderRules {
  readonly own?: OwnRules | undefined;
  readonly git?: GitRules | undefined;
}

/** Applies git's ignore files without running git. `nested` returns the rules of a subfolder that is a repository of its own. */
export const gitRulesFromFiles = (
  fs: ProjectFileSystem,
  folder: string,
  rules: RuleFiles,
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
