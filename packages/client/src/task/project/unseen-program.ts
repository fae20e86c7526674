/**
 * Finds a program that may download something, and whose code the plan cannot read. An unknown name is no reason to suspect
 * that: most are system tools such as `xargs` or `jq`, and a warning about each would teach people to open the network.
 */

import { commandsIn } from "../../base/inline-scripts.ts";
import { baseNameOf, joinPaths, normalizePath } from "../../base/paths.ts";
import { argumentsOf } from "../../base/shell-syntax.ts";
import { possibleNetworkIn } from "../command/possible-network.ts";
import { isShellSource, MAX_SOURCE_BYTES, type ProjectSource } from "../command/script-search.ts";
import type { ProjectFiles } from "../inputs/project-files.ts";
import { parseOptions } from "../slurm/options.ts";
import { SRUN_OPTIONS } from "../slurm/srun.ts";
import { isStdlibModule, isWellKnownPackage } from "./packages/import-names.ts";
import { normalizePackageName } from "./packages/versions.ts";

/** Words to skip when looking for the program's name: variable assignments, options and wrappers. */
export const COMMAND_PREFIX = /^(\w+=|-|(uv|poetry|conda|run|env|time|nohup)$)/;

/** The shell's own words, whose arguments are only text. */
const SHELL_WORDS =
  /^(\[\[?|\.|:|alias|case|cd|declare|echo|export|for|function|local|printf|read|readonly|set|source|test|trap|type|unset|which)$/;
/** Programs that run the rest of their arguments. */
const WRAPPERS =
  /^(eval|exec|env|time|timeout|nohup|nice|ionice|stdbuf|taskset|numactl|setsid|sudo|xargs|parallel|watch|mpirun|mpiexec)$/;
const RUNS_FROM_PACKAGES =
  /^(?:(?:uv(?: tool)?|poetry|pdm|pipenv|pixi|pipx|conda|(?:micro)?mamba) run|uvx|npx) /;
const MANAGES_PACKAGES = /^(\S+ -m )?(pip3?|venv|apt|apt-get|uv|poetry|conda) /;
/** Python's launchers, which come with torch. */
const RUNS_PYTHON = /^(python[\d.]*|torchrun|accelerate|deepspeed)$/;
const REMOTE_ADDRESS =
  /\b(?!(?:file|tcp|env|sqlite|unix):)[a-z][a-z0-9+]+:\/\/(?!\/|localhost|127\.|0\.0\.0\.0|\$)/;
const NAMES_MODEL =
  /^(--[\w-]*(model|pretrained|dataset|repo)[\w-]*(=|$)|[\w.]*(model|pretrained|dataset)\w*=)/i;
const PROJECT_METADATA = ["pyproject.toml", "setup.py", "setup.cfg"];

export interface ProgramSearch {
  readonly files: ProjectFiles;
  /** The command's working folder. */
  readonly folder: string;
  /** The code that the plan has read. */
  readonly sources: readonly ProjectSource[];
  /** The normalized names of the packages that the task installs. */
  readonly packages: readonly string[];
}

/**
 * Returns the first such program that a command or its shell scripts start, such as `trl` in `trl sft`. It must come from the
 * project or a Python package, or have arguments that name something to download.
 */
export async function unseenProgramIn(command: string, search: ProgramSearch): Promise<string | undefined> {
  const scripts = [command, ...search.sources.filter(isShellSource).map(({ text }) => text)];
  const judge = new ProgramJudge(search, scripts);
  const values = new Map<string, string>();
  for (const simple of scripts.flatMap(commandsIn)) {
    const expand = (text: string): string =>
      text.replace(/\$\{?(\w+)\}?/g, (all, name) => values.get(name) ?? all).slice(0, MAX_SOURCE_BYTES);
    const words = argumentsOf(simple).flatMap(({ text }) =>
      /^\$\{?\w+\}?$/.test(text) ? expand(text).split(/\s+/).filter(Boolean) : text,
    );
    for (const { text } of simple.words) {
      const [, name, value = ""] = /^(\w+)=(.*)/s.exec(text) ?? [];
      if (name !== undefined) values.set(name, expand(value));
    }
    const isCasePattern = simple.end === ")" && words.length === 1;
    const program = isCasePattern ? undefined : await judge.unseenIn(words);
    if (program !== undefined) return program;
  }
  return undefined;
}

class ProgramJudge {
  private readonly search: ProgramSearch;
  private readonly functions: ReadonlySet<string>;
  private declared: Promise<ReadonlySet<string>> | undefined;

  constructor(search: ProgramSearch, scripts: readonly string[]) {
    this.search = search;
    this.functions = new Set(
      scripts.flatMap((text) => text.match(/\b\w+(?= ?\(\))|(?<=function )\w+/g) ?? []),
    );
  }

  async unseenIn(words: readonly string[]): Promise<string | undefined> {
    const { sources } = this.search;
    if (words.some((word) => sources.some(({ path }) => baseNameOf(path) === baseNameOf(word))))
      return undefined;
    let [rest, isWrapped, isFromPackage] = [words, false, false];
    while (rest.length > 0) {
      const [path = "", ...args] = rest;
      const program = baseNameOf(path);
      const runner = RUNS_FROM_PACKAGES.exec(rest.slice(0, 4).join(" "))?.[0];
      const action = program === "find" ? args.findIndex((word) => /^-(exec|execdir|ok)$/.test(word)) : -1;
      if (runner !== undefined) [rest, isFromPackage] = [rest.slice(runner.split(" ").length - 1), true];
      else if (program === "srun") rest = parseOptions(args, SRUN_OPTIONS).rest;
      else if (action >= 0) rest = args.slice(action + 1);
      else if (WRAPPERS.test(program)) rest = args;
      else if (!isWrapped) return this.judge(path, args, false);
      // The word after an option may be its value, so it counts only if it is known as a program.
      else if (
        /^-[^=]*$/.test(path) &&
        !/^-|^\w+=/.test(args[0] ?? "-") &&
        !(await this.isProgram(args[0] ?? ""))
      )
        rest = args.slice(1);
      else if (/^([-$\d{]|\w+=)/.test(path)) rest = args;
      else return this.judge(path, args, isFromPackage);
      isWrapped = true;
    }
    return undefined;
  }

  private async isProgram(path: string): Promise<boolean> {
    const name = baseNameOf(path);
    const isKnown = [SHELL_WORDS, WRAPPERS, RUNS_PYTHON].some((pattern) => pattern.test(name));
    return isKnown || (await this.isSystemTool(name)) || this.isBrought(path);
  }

  private async judge(
    path: string,
    args: readonly string[],
    isFromPackage: boolean,
  ): Promise<string | undefined> {
    const program = baseNameOf(path);
    const line = [program, ...args].join(" ");
    if (!/^\w[\w.-]*$/.test(program) || SHELL_WORDS.test(program) || this.functions.has(program))
      return undefined;
    // The script after `sh -c` is among the commands.
    if (MANAGES_PACKAGES.test(line) || /^(ba|da|k|z)?sh$/.test(program)) return undefined;
    if (RUNS_PYTHON.test(program)) return this.judgePython(program, args);
    if (REMOTE_ADDRESS.test(line)) return possibleNetworkIn([line]).length > 0 ? undefined : program;
    if (await this.isInProject(path === "make" ? "./Makefile" : path)) return program;
    if (await this.isSystemTool(program)) return undefined;
    const isSuspect =
      isFromPackage || args.some((word) => NAMES_MODEL.test(word)) || (await this.isBrought(path));
    return isSuspect ? program : undefined;
  }

  private judgePython(program: string, args: readonly string[]): string | undefined {
    const module = args.find((_, at) => /^(-m|--module)$/.test(args[at - 1] ?? ""));
    if (module === undefined)
      return args.includes("-c") || args.every((word) => word.startsWith("-")) ? undefined : program;
    const isOwn = this.search.sources.some(({ path }) =>
      `.${path.replaceAll("/", ".")}`.includes(`.${module}.`),
    );
    if (isOwn || isStdlibModule(module.replace(/\..*/, ""))) return undefined;
    return program.startsWith("python") ? module : program;
  }

  /** A browser cannot look, and then only the lack of other evidence speaks for a program. */
  private async isSystemTool(name: string): Promise<boolean> {
    const { files } = this.search;
    const paths = ["/usr/bin", "/bin"].flatMap((folder) => files.relativePathOf?.(`${folder}/${name}`) ?? []);
    return !isWellKnownPackage(name) && this.hasAny(paths);
  }

  private isInProject(path: string): Promise<boolean> {
    return this.hasAny(/^[^/].*\//.test(path) ? [normalizePath(joinPaths(this.search.folder, path))] : []);
  }

  private async isBrought(path: string): Promise<boolean> {
    const program = baseNameOf(path);
    const name = normalizePackageName(program);
    if (isWellKnownPackage(program) || this.search.packages.some((one) => `${name}-`.startsWith(`${one}-`)))
      return true;
    this.declared ??= this.readDeclaredPrograms();
    return (await this.declared).has(program) || this.isInProject(path);
  }

  /** Returns the console scripts of the project, and of the packages that the user has installed. */
  private async readDeclaredPrograms(): Promise<ReadonlySet<string>> {
    const { files, folder, packages } = this.search;
    const paths = [...new Set([folder, ""])].flatMap((one) =>
      PROJECT_METADATA.map((name) => joinPaths(one, name)),
    );
    const texts = await Promise.all(
      paths.map(async (path) => new TextDecoder().decode(await files.read(path, MAX_SOURCE_BYTES))),
    );
    const installed = packages.length > 0 ? await files.installedPackages?.({ all: true }) : [];
    return new Set([
      ...texts.flatMap((text) => text.match(/(?<![\w.-])[\w.-]+(?=["']? ?= ?["']?[\w.]+:\w)/g) ?? []),
      ...(installed ?? []).flatMap(({ programs }) => programs),
    ]);
  }

  private async hasAny(paths: readonly string[]): Promise<boolean> {
    const contents = await Promise.all(paths.map((path) => this.search.files.read(path, 0)));
    return contents.some((content) => content !== undefined);
  }
}
