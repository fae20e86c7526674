import { commandsIn } from "../base/inline-scripts.ts";
import { baseNameOf, folderOf, joinPaths, normalizePath } from "../base/paths.ts";
import type { ProjectFiles } from "../base/project-files.ts";

/** A script, a notebook or a module of a project. */
export interface ProjectSource {
  readonly path: string;
  readonly text: string;
}

export const SCRIPT_EXTENSION = /\.(py|sh|ipynb)$/;
/** Also matches batch scripts for Slurm, which are searched like any shell script but launched differently. */
export const SOURCE_EXTENSION = /\.(py|sh|ipynb|sbatch|slurm)$/;

/** Tells a shell script from Python code. With `--slurm`, it may have any name. */
export const isShellSource = ({ path }: Pick<ProjectSource, "path">): boolean => !/\.(py|ipynb)$/.test(path);

/** Limits on how much of each file, and how many files, the search reads. */
export const MAX_SOURCE_BYTES = 256 * 1024;
const MAX_SOURCES = 150;

/** Matches a Python import. The optional quote is for notebooks, where each line is a JSON string. */
const IMPORT =
  /^[ \t]*"?[ \t]*(?:from +(\.*)([\w.]*) +import +(\([^)]{0,4096}\)|[\w, *]+)|import +([\w., ]+))/gm;

/**
 * Finds the project code that a command runs, breadth first: the scripts and modules it names, then those that they start
 * or import. `folder` is the command's working folder, and `known` lists additional paths to start from.
 */
export async function findReachableSources(
  files: ProjectFiles,
  command: string,
  folder: string,
  known: readonly string[] = [],
): Promise<ProjectSource[]> {
  const search = new ScriptResolver(files, folder);
  const paths = new Set([...known, ...(await search.startedBy(command, folder))]);
  const sources: ProjectSource[] = [];
  for (const path of paths) {
    if (sources.length === MAX_SOURCES) break;
    const bytes = await files.read(path, MAX_SOURCE_BYTES);
    if (bytes === undefined) continue;
    const text = new TextDecoder().decode(bytes);
    sources.push({ path, text });
    const found = isShellSource({ path })
      ? search.startedBy(text, folderOf(path))
      : search.importedBy(text, path);
    for (const other of await found) paths.add(other);
  }
  return sources;
}

class ScriptResolver {
  private readonly files: ProjectFiles;
  /** The possible working folders, which also serve as Python's module search path. */
  private readonly folders: Set<string>;
  private readonly listings = new Map<string, Promise<ReadonlySet<string>>>();

  constructor(files: ProjectFiles, folder: string) {
    this.files = files;
    this.folders = new Set([folder, ...(files.pythonPath?.() ?? []), "", "src"]);
  }

  /** Returns the scripts and modules that a shell script starts. `own` is the folder that contains the shell script. */
  async startedBy(script: string, own: string): Promise<string[]> {
    const found: string[] = [];
    for (const { words } of commandsIn(script))
      for (const [at, { text }] of words.entries()) {
        const before = words[at - 1]?.text ?? "";
        if (before === "cd") for (const one of await this.find(text, own)) this.folders.add(one);
        // A long command is often built in a variable.
        else if (/^\w+=.*\s/s.test(text))
          found.push(...(await this.startedBy(text.replace(/^\w+=/, ""), own)));
        else if (SOURCE_EXTENSION.test(text)) {
          const [path] = await this.find(text, own);
          if (path === undefined) continue;
          found.push(path);
          this.folders.add(folderOf(path));
        } else if (/^(-m|--module)$/.test(before))
          found.push(...(await this.modules([...this.folders], text, ["__main__"])).toReversed());
      }
    return found;
  }

  async importedBy(text: string, path: string): Promise<string[]> {
    const found: string[] = [];
    for (const [, dots = "", from, names = "", plain = ""] of text.matchAll(IMPORT)) {
      const parent = normalizePath(
        joinPaths(folderOf(path), ...Array<string>(dots.length).fill("..").slice(1)),
      );
      const bases = dots === "" ? [...this.folders] : [parent];
      if (from !== undefined) found.push(...(await this.modules(bases, from, names.match(/\w+/g) ?? [])));
      else
        for (const name of plain.match(/(?<=^|, *)[\w.]+/g) ?? [])
          found.push(...(await this.modules(bases, name, [])));
    }
    return found;
  }

  /** Returns the existing paths that an argument may refer to. A leading variable, as in `$DIR/train.py`, matches any folder. */
  private async find(word: string, own: string): Promise<string[]> {
    const located =
      /^(~|\$HOME)?\//.test(word) && (await this.files.locate?.(word.replace("$HOME", "~"), ""));
    if (located && located.path !== undefined && located.exists) return [located.path];
    const rest = word.replace(/^(\/input|\/workspace|\$[^/]*)\//, "");
    const paths = [...this.folders, own].map((folder) => normalizePath(joinPaths(folder, rest)));
    const there = await Promise.all(paths.map((path) => this.has(path)));
    return rest.startsWith("/") ? [] : paths.filter((_, at) => there[at]);
  }

  /** Returns the files that Python executes for `from name import members`. */
  private async modules(
    bases: readonly string[],
    name: string,
    members: readonly string[],
  ): Promise<string[]> {
    const parts = name.split(".").filter(Boolean);
    for (const base of bases) {
      const steps = parts.map((_, at) => joinPaths(base, ...parts.slice(0, at + 1)));
      const [top] = steps;
      if (top !== undefined && !(await this.has(top)) && !(await this.has(`${top}.py`))) continue;
      const all = [...steps, ...members.map((member) => joinPaths(base, ...parts, member))];
      const paths = all.flatMap((step) => [`${step}/__init__.py`, `${step}.py`]);
      const there = await Promise.all(paths.map((path) => this.has(path)));
      if (there.includes(true)) return paths.filter((_, at) => there[at]);
    }
    return [];
  }

  private async has(path: string): Promise<boolean> {
    const folder = folderOf(path);
    if (path === "" || path.startsWith("..") || (folder !== "" && !(await this.has(folder)))) return false;
    const names = this.listings.get(folder) ?? this.files.list(folder).then((all) => new Set(all));
    this.listings.set(folder, names);
    return (await names).has(baseNameOf(path));
  }
}
