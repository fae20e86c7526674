import { joined } from "../../base/paths.ts";
import { shellQuoted } from "../../base/shell-syntax.ts";
import type { TaskWarning } from "../../model/task-problems.ts";
import { isKeyPath } from "../inputs/key-files.ts";
import type { ProjectFiles } from "../inputs/project-files.ts";

/** A command's words as they hold in a pod, and what they say about its files. */
export interface TypedPaths {
  readonly words: readonly string[];
  /** The project's files and folders that the command reads. */
  readonly named: readonly { readonly path: string; readonly isIgnored: boolean }[];
  readonly warnings: readonly TaskWarning[];
}

/** Options whose path a program writes to. */
export const WRITES =
  /out(?:put|dir|_dir|-dir|$)|save|(?:log|logging|work|run|exp|result|ckpt|checkpoint)s?[-_.]?(?:dir|root)/i;
/** Options whose value only looks like a path that the program reads. */
const NO_INPUT = /cache|report|logger|log[-_]with|track|name$|project/i;
/** Folders that a pod has too. */
const IN_EVERY_POD =
  /^\/(?:$|(?:dev|proc|sys|usr|bin|etc|input|workspace|output|checkpoint|dekuper)(?:\/|$))/;
/** A program of a Python environment, whose place the pod has its own of. */
const OF_AN_ENVIRONMENT = /^(?!\w+=).*(?:env|conda|forge|mamba).*\/bin\/(?=[^/]+$)/;
/** Starts at the root or in the home folder. Any other `~` is the program's own syntax, such as Hydra's `~key` or YAML's null. */
const ABSOLUTE = /^~?\//;
const EXPLICITLY_RELATIVE = /^\.\.?\//;
/** Starts with a folder's name, and not with syntax that the program expands, as in `$ROOT/x` or `[a/b,c]`. */
const IN_A_FOLDER = /^[\p{L}\p{N}_. -]+\//u;
/** A script, or a settings file with its folder. Without a folder, a program such as Hydra may look elsewhere. */
const MUST_EXIST = /^(?:[\w./-]+\.(?:py|sh|ipynb)|[\w.-]*\/[\w./-]+\.(?:ya?ml|toml|gin|cfg))$/;
const MAX_PATH_LENGTH = 1024;

/**
 * Finds the paths among a command's words, also in `--data=PATH` and `data.root=PATH`. `folder`: where it was typed.
 * `startsElsewhere`: the command will start in another folder, so relative paths are rewritten too.
 */
export async function typedPathsOf(
  files: ProjectFiles,
  typed: readonly string[],
  folder: string,
  startsElsewhere = false,
): Promise<TypedPaths> {
  const words = withoutEnvironment(typed);
  const named: TypedPaths["named"][number][] = [];
  const warnings: TaskWarning[] = [];
  for (const [at, word] of words.entries()) {
    const [, start = "", value = ""] = /^([^=/]*=)?(.*)$/s.exec(word) ?? [];
    if (value === "" || value.length > MAX_PATH_LENGTH || /^-|^~$|[\0\n]|:\/\//.test(value)) continue;
    const { path, exists = false, isIgnored = false } = (await files.locate?.(value, folder)) ?? {};
    const before = words[at - 1] ?? "";
    const option = start || (/^-[^=]*$/.test(before) ? before : "");
    const isOutput = WRITES.test(option.replace(/=$/, ""));
    const isInput = exists && !isOutput && !NO_INPUT.test(option.replace(/=$/, ""));
    if (path !== undefined) {
      const isPath =
        isInput || (isOutput && (exists || IN_A_FOLDER.test(value))) || EXPLICITLY_RELATIVE.test(value);
      if (ABSOLUTE.test(value) || (startsElsewhere && isPath))
        words[at] = start + joined("/input", path) + (value.endsWith("/") ? "/" : "");
      if (!exists && !isOutput && MUST_EXIST.test(value) && (await files.read(path, 0)) === undefined)
        warnings.push({ kind: "path-missing", message: `There is no ${value} here. Is it mistyped?` });
      if (isInput && path !== "" && !isKeyPath(path, false)) named.push({ path, isIgnored });
    } else if (files.locate === undefined || IN_EVERY_POD.test(value)) continue;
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

/** Names the program without its environment's folder. A single word can be a whole shell script, which starts with its program. */
function withoutEnvironment(typed: readonly string[]): string[] {
  const program = typed.length === 1 ? /^\S+/ : /^.+/s;
  return typed.map((word, at) =>
    at === 0 ? word.replace(program, (path) => path.replace(OF_AN_ENVIRONMENT, "")) : word,
  );
}

/** Says which paths are uploaded although git ignores them. */
export function ignoredWarnings({ named }: Pick<TypedPaths, "named">): TaskWarning[] {
  const paths = new Set(named.flatMap(({ path, isIgnored }) => (isIgnored ? path : [])));
  if (paths.size === 0) return [];
  const message = `Git ignores ${[...paths].join(", ")}, but the task needs it, so it is uploaded. To exclude it, name it in .dekuperignore.`;
  return [{ kind: "ignored-path-named", message }];
}
