/**
 * Finds the virtual environments that shell scripts activate or start programs from. An environment is never uploaded, so the
 * pod gets a stand-in at its path: see stand-ins.ts. A script that creates its own environment gets none.
 */

import { commandsIn } from "../base/inline-scripts.ts";
import { baseNameOf, folderAndAncestors, folderOf, joinPaths } from "../base/paths.ts";
import { argumentsOf } from "../base/shell-syntax.ts";
import type { ProjectSource } from "../command/script-search.ts";
import { resolveInPod } from "./named-paths.ts";

/** A path such as `.venv/bin/activate` in a script. */
export interface EnvironmentUse {
  readonly typed: string;
  /** The name after `bin/`. */
  readonly program: string;
  /**
   * Where the environment may be, as `resolveInPod` writes it. A path that the script computes has several candidates, and
   * one that depends on an unknown variable has none.
   */
  readonly folders: readonly string[];
}

export interface EnvironmentUsage {
  readonly uses: readonly EnvironmentUse[];
  /** Tells whether the scripts themselves may create a folder. */
  readonly creates: (folder: string) => boolean;
}

/** Stands for the output of a command, as in the words of `parseShell`. */
const COMPUTED = "$()";
const PROGRAM_PATH = /^(.+)\/(?:bin|Scripts)\/([\w.-]+)$/s;
const VARIABLE = /\$(?:(\w+)|\{(\w+)(?::?[-=]([^}]*))?\})/g;
const CREATES_NOTHING = /^(\[\[?|test|echo|printf|export|local|readonly|declare|source|\.|cd|ls|du|for)$/;
/** These tools create `.venv` without being told where. */
const MANAGES_DOT_VENV = /(^|[ /])(uv (?!pip\b)|(poetry|pdm|pipenv|rye) )/;
const MAX_WORD_LENGTH = 1024;

/** `start` is the folder in which the command runs its scripts, and `env` has the task's variables. */
export function findEnvironmentUsage(
  scripts: readonly ProjectSource[],
  start = "",
  env: Readonly<Record<string, string>> = {},
): EnvironmentUsage {
  const uses: EnvironmentUse[] = [];
  const created = new Set<string>();
  let managesDotVenv = false;
  const values = new Map([...Object.entries(env), ["HOME", "~"], ["SLURM_SUBMIT_DIR", `/input/${start}`]]);
  for (const { path, text } of scripts) {
    const nearby = [...new Set([start, ...folderAndAncestors(folderOf(path))])];
    let folder: string | undefined = path === "" ? "" : start;
    const expand = (word: string): string =>
      word
        .replace(VARIABLE, (all, plain, braced = plain, fallback) =>
          braced === "PWD" ? "." : (values.get(braced) ?? fallback ?? all),
        )
        .slice(0, MAX_WORD_LENGTH);
    const placesOf = (word: string): string[] => {
      const rest = word.split(COMPUTED).at(-1) ?? "";
      if (rest === "" || rest.includes("$")) return [];
      if (rest === word && (folder !== undefined || /^[/~]/.test(word))) return [resolveInPod(word, folder)];
      return nearby.map((one) => resolveInPod(joinPaths(one, rest.replace(/^(\.{0,2}\/)+/, ""))));
    };
    for (const command of commandsIn(baseNameOf(path) === "Makefile" ? makefileAsShell(text) : text)) {
      const [program = "", ...args] = argumentsOf(command).map((word) => expand(word.text));
      for (const { text: typed } of command.words) {
        const [, name, value = ""] = /^(?:([\w-]+)=)?(.*)$/s.exec(expand(typed)) ?? [];
        if (name !== undefined) values.set(name, value.replace(/^\$\{(0|BASH_SOURCE\S*?)%\/\*\}/, COMPUTED));
        const [, environment, file = ""] = PROGRAM_PATH.exec(value) ?? [];
        if (name === "PATH")
          for (const entry of value.split(":").filter((one) => /.\/bin$/.test(one)))
            uses.push({ typed, program: "python", folders: placesOf(folderOf(entry)) });
        else if (environment !== undefined)
          uses.push({ typed, program: file, folders: placesOf(environment) });
      }
      const line = [program, ...args].join(" ");
      if (program === "cd") folder = args[0]?.includes("$") ? undefined : placesOf(args[0] ?? "~")[0];
      if (CREATES_NOTHING.test(program)) continue;
      managesDotVenv ||= MANAGES_DOT_VENV.test(line);
      // `env` is also a program and a subcommand.
      const named = args.filter((word) => word !== "env" || /venv|virtualenv|mkdir|-p env|-C env/.test(line));
      for (const word of named)
        for (const place of placesOf(word.replace(/^--[\w-]+=/, ""))) created.add(place);
    }
  }
  return {
    uses,
    creates: (folder) => created.has(folder) || (managesDotVenv && baseNameOf(folder) === ".venv"),
  };
}

/** Rewrites make's assignments and variables as a shell would have them. */
const makefileAsShell = (text: string): string =>
  text
    .replace(/^(\w+) *[:?]?= *(.*)/gm, '$1="$2"')
    .replace(/^\t[@-]+/gm, "")
    .replace(/\$\((\w+)\)/g, "$${$1}");
