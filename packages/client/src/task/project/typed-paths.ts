import { joinPaths } from "../../base/paths.ts";
import { shellQuoted } from "../../base/shell-syntax.ts";
import type { TaskWarning } from "../../model/task-problems.ts";
import { isKeyPath } from "../inputs/key-files.ts";
import type { ProjectFiles } from "../inputs/project-files.ts";

/** A command's arguments with project paths rewritten for the pod, and the files they refer to. */
export interface CommandPaths {
  readonly words: readonly string[];
  /** The project's files and folders that the command reads. */
  readonly named: readonly { readonly path: string; readonly isIgnored: boolean }[];
  readonly warnings: readonly TaskWarning[];
}

/** Matches the names of options that specify an output path. */
export const OUTPUT_OPTION =
  /out(?:put|dir|_dir|-dir|$)|save|(?:log|logging|work|run|exp|result|ckpt|checkpoint)s?[-_.]?(?:dir|root)/i;
/** Matches the names of options whose value may look like an input path but is not one. */
const NON_INPUT_OPTION = /cache|report|logger|log[-_]with|track|name$|project/i;
/** Absolute paths that also exist in every pod. */
const POD_PATH = /^\/(?:$|(?:dev|proc|sys|usr|bin|etc|input|workspace|output|checkpoint|dekuper)(?:\/|$))/;
/** Matches the `bin/` prefix of a program in a local Python environment. The pod has the program at a different path. */
const VENV_BIN_PREFIX = /^(?!\w+=).*(?:env|conda|forge|mamba).*\/bin\/(?=[^/]+$)/;
/**
 * Matches paths that start with `/` or `~/`. Any other `~` is the program's own syntax, such as Hydra's `~key` or YAML's
 * null.
 */
const ABSOLUTE = /^~?\//;
const EXPLICITLY_RELATIVE = /^\.\.?\//;
/** Matches paths that start with a plain folder name, unlike `$ROOT/x` or `[a/b,c]`, which the program expands. */
const STARTS_WITH_FOLDER = /^[\p{L}\p{N}_. -]+\//u;
/** Matches a script, or a config file with a folder. Given a bare config name, a program such as Hydra may look elsewhere. */
const SCRIPT_OR_CONFIG_PATH = /^(?:[\w./-]+\.(?:py|sh|ipynb)|[\w.-]*\/[\w./-]+\.(?:ya?ml|toml|gin|cfg))$/;
const MAX_PATH_LENGTH = 1024;

/**
 * Finds the paths in a command's arguments, including `--data=PATH` and `data.root=PATH`, and rewrites absolute ones for
 * the pod. `folder` is where the command was typed. Set `startsElsewhere` if it will run in a different folder, so that
 * relative paths are rewritten too.
 */
export async function resolveCommandPaths(
  files: ProjectFiles,
  typed: readonly string[],
  folder: string,
  startsElsewhere = false,
): Promise<CommandPaths> {
  const words = stripVenvPrefix(typed);
  const named: CommandPaths["named"][number][] = [];
  const warnings: TaskWarning[] = [];
  for (const [at, word] of words.entries()) {
    const [, start = "", value = ""] = /^([^=/]*=)?(.*)$/s.exec(word) ?? [];
    if (value === "" || value.length > MAX_PATH_LENGTH || /^-|^~$|[\0\n]|:\/\//.test(value)) continue;
    const { path, exists = false, isIgnored = false } = (await files.locate?.(value, folder)) ?? {};
    const before = words[at - 1] ?? "";
    const option = start || (/^-[^=]*$/.test(before) ? before : "");
    const isOutput = OUTPUT_OPTION.test(option.replace(/=$/, ""));
    const isInput = exists && !isOutput && !NON_INPUT_OPTION.test(option.replace(/=$/, ""));
    if (path !== undefined) {
      const isPath =
        isInput ||
        (isOutput && (exists || STARTS_WITH_FOLDER.test(value))) ||
        EXPLICITLY_RELATIVE.test(value);
      if (ABSOLUTE.test(value) || (startsElsewhere && isPath))
        words[at] = start + joinPaths("/input", path) + (value.endsWith("/") ? "/" : "");
      if (
        !exists &&
        !isOutput &&
        SCRIPT_OR_CONFIG_PATH.test(value) &&
        (await files.read(path, 0)) === undefined
      )
        warnings.push({ kind: "path-missing", message: `There is no ${value} here. Is it mistyped?` });
      if (isInput && path !== "" && !isKeyPath(path, false)) named.push({ path, isIgnored });
    } else if (files.locate === undefined || POD_PATH.test(value)) continue;
    else if (isOutput && /^[/~.]/.test(value))
      warnings.push({
        kind: "output-outside",
        message: `${value} lies outside the project, so what is written there does not come back. Use a folder in the project, or /output.`,
      });
    else if (isInput) {
      const name = value.replace(/\/+$/, "").replace(/.*\//s, "");
      warnings.push({
        kind: "path-outside",
        message: `${value} lies outside the project, and is not uploaded. Add --input ${shellQuoted(value)}, and name it ${shellQuoted(`/input/${name}`)}.`,
      });
    }
  }
  return { words, named, warnings };
}

/**
 * Strips a local Python environment's path from the program name. A single argument may be a whole shell script, in which
 * case the program is its first word.
 */
function stripVenvPrefix(typed: readonly string[]): string[] {
  const program = typed.length === 1 ? /^\S+/ : /^.+/s;
  return typed.map((word, at) =>
    at === 0 ? word.replace(program, (path) => path.replace(VENV_BIN_PREFIX, "")) : word,
  );
}

/** Warns about paths that are uploaded even though git ignores them. */
export function gitIgnoredInputWarnings({ named }: Pick<CommandPaths, "named">): TaskWarning[] {
  const paths = new Set(named.flatMap(({ path, isIgnored }) => (isIgnored ? path : [])));
  if (paths.size === 0) return [];
  const message = `Git ignores ${[...paths].join(", ")}, but the task needs it, so it is uploaded. To exclude it, name it in .dekuperignore.`;
  return [{ kind: "ignored-path-named", message }];
}
