import { aboutPath, msg, onCommandLine, shellQuote, type TaskWarning, taskWarning } from "@dekuper/protocol";
import { isKeyPath } from "../base/key-files.ts";
import { folderOf, joinPaths } from "../base/paths.ts";
import type { ProjectFiles, ResolvedPath } from "../base/project-files.ts";
import { argumentsOf, parseShell } from "../base/shell-syntax.ts";

/** A command's arguments with project paths rewritten for the pod, and the files they refer to. */
export interface CommandPaths {
  readonly words: readonly string[];
  /** The project's files and folders that the command reads. */
  readonly named: readonly { readonly path: string; readonly isIgnored: boolean }[];
  readonly warnings: readonly TaskWarning[];
}

/** Matches the names of options that specify an output path. */
export const OUTPUT_OPTION =
  /^-o$|out(?:put|dir|_dir|-dir|$)|save|(?:log|logging|work|run|exp|result|ckpt|checkpoint)s?[-_.]?(?:dir|root)/i;
/** Matches the names of options whose value may look like an input path but is not one. */
const NON_INPUT_OPTION = /cache|report|logger|log[-_]with|track|name$|project/i;
/** Absolute paths that also exist in every pod. */
export const POD_PATH =
  /^\/(?:$|(?:dev|proc|sys|usr|bin|etc|input|workspace|output|checkpoint|dekuper)(?:\/|$))/;
/** Paths outside the project that name no data: the system's folders, which an image has too, and mere starting points. */
const NON_DATA_PATH =
  /^\/(?:opt|var\/(?:lib|log|run)|run|sbin|lib\w*)(?:\/|$)|^(?:~|[./]+|\/(?:var\/)?tmp|\/root)\/?$/;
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
/** Matches the absolute paths in a list or a map, such as `/a,/b`, `/a:/b` or `{"data": "/a"}`. */
const LISTED_PATH = /(?<=^|[,:=[{"'] ?)\/[^\0\n,:=[\]{}"']*/g;
/** Matches the absolute paths in a shell script. Only a quoted one can contain spaces. */
const SCRIPT_PATH = /(?<=["'])\/[^\0\n,:"']*|(?<=^|[\s,:=<>])\/(?:\\ |[^\0\s,:"';&|<>()])*/g;
/** Matches the text before a path on another machine: a URL, or a host as in `host:/data`. */
const REMOTE_PREFIX = /:\/\/[^\s,]*$|(?:^|[\s,="'])\w[\w.@-]*:$/;
const READS_NO_INPUT = /^(cd|mkdir|rm|touch|echo|printf|tee|test|\[\[?)$/;
const MAX_PATH_LENGTH = 1024;
const MAX_NAMED_PATHS = 8;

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
  const words = await stripVenvPrefix(files, typed, folder);
  const named: CommandPaths["named"][number][] = [];
  const warnings: TaskWarning[] = [];
  const [first = ""] = words;
  if (words.length === 1 && /\s/.test(first) && !(await files.locate?.(first, folder))?.exists)
    return { words: [(await rewriteEmbeddedPaths(files, first, SCRIPT_PATH)).text], named, warnings };
  for (const [at, word] of words.entries()) {
    const [, start = "", value = ""] = /^([^=/]*=)?(.*)$/s.exec(word) ?? [];
    const mayBePath = value !== "" && value.length <= MAX_PATH_LENGTH && !/^-|^~$|[\0\n]|:\/\//.test(value);
    const {
      path,
      exists = false,
      isIgnored = false,
    } = (mayBePath && (await files.locate?.(value, folder))) || {};
    const before = words[at - 1] ?? "";
    const option = start.slice(0, -1) || (/^-[^=]*$/.test(before) ? before : "");
    const list = exists ? undefined : await rewriteEmbeddedPaths(files, value, LISTED_PATH);
    if (list !== undefined && list.text !== value) {
      words[at] = start + list.text;
      if (takesInput(option)) named.push(...list.named);
      continue;
    }
    if (!mayBePath) continue;
    const isInEnvironment = exists && (await isProgramOfEnvironment(files, value, folder));
    const isOutput = OUTPUT_OPTION.test(option);
    const isInput = exists && takesInput(option) && !isInEnvironment;
    if (path !== undefined) {
      const isPath =
        isInput ||
        (isOutput && (exists || STARTS_WITH_FOLDER.test(value))) ||
        EXPLICITLY_RELATIVE.test(value);
      if (ABSOLUTE.test(value) || (startsElsewhere && isPath)) words[at] = start + podPathOf(path, value);
      if (isInput && path !== "" && !isKeyPath(path, false)) named.push({ path, isIgnored });
    } else if (isInput && !POD_PATH.test(value) && !NON_DATA_PATH.test(value)) {
      const name = value.replace(/\/+$/, "").replace(/.*\//s, "");
      warnings.push(
        aboutPath(
          value,
          taskWarning(
            "path-outside",
            msg`${value} lies outside the project, and is not uploaded. Add ${onCommandLine(`--input ${shellQuote(value)}`, "it to the files")}, and name it ${shellQuote(`/input/${name}`)}.`,
          ),
        ),
      );
    }
  }
  return { words, named, warnings };
}

/** Like `resolveCommandPaths`, for a list of shell lines. `words` has one item for each line. */
export async function resolveListedPaths(
  project: ProjectFiles,
  lines: readonly string[],
  folder: string,
): Promise<CommandPaths> {
  // Thousands of lines repeat the same few words.
  const located = new Map<string, Promise<ResolvedPath>>();
  const { locate } = project;
  const locateOnce = (typed: string, from: string): Promise<ResolvedPath> => {
    const key = `${from}\0${typed}`;
    const found = located.get(key) ?? (locate?.(typed, from) as Promise<ResolvedPath>);
    located.set(key, found);
    return found;
  };
  const files = locate ? { ...project, locate: locateOnce } : project;
  const words: string[] = [];
  const named = new Map<string, CommandPaths["named"][number]>();
  const warnings = new Map<string, TaskWarning>();
  for (const line of lines) {
    const [own = ""] = await stripVenvPrefix(files, [line], folder);
    words.push((await rewriteEmbeddedPaths(files, own, SCRIPT_PATH)).text);
    let here = folder;
    for (const command of parseShell(line).commands) {
      const started = argumentsOf(command);
      // A line's variables are there to hold its arguments.
      const typed = (started.length > 0 ? started : command.words)
        .filter(({ redirection }) => !redirection?.includes(">"))
        .map(({ text }) => text);
      if (typed[0] === "cd") here = (await files.locate?.(typed[1] ?? "~", here))?.path ?? here;
      if (READS_NO_INPUT.test(typed[0] ?? "")) continue;
      const paths = await resolveCommandPaths(files, typed, here);
      for (const one of paths.named) named.set(one.path, one);
      for (const one of paths.warnings) warnings.set(JSON.stringify(one), one);
    }
  }
  return { words, named: [...named.values()], warnings: [...warnings.values()] };
}

/**
 * Strips a local Python environment's path from the program name. A single argument may be a whole shell script, in which
 * case the program is its first word.
 */
async function stripVenvPrefix(
  files: ProjectFiles,
  typed: readonly string[],
  folder: string,
): Promise<string[]> {
  const [first = "", ...rest] = typed;
  const program = rest.length === 0 ? first.replace(/\s.*/s, "") : first;
  const [prefix] = VENV_BIN_PREFIX.exec(program) ?? [];
  if (prefix === undefined) return [...typed];
  // The project may have a program of its own in a folder such as `envs/bin`.
  const { path, exists, isIgnored } = (await files.locate?.(program, folder)) ?? {};
  const names = path && exists && !isIgnored ? await files.list(folderOf(folderOf(path))) : undefined;
  const isOwn = names?.every((name) => name !== "pyvenv.cfg" && name !== "conda-meta");
  return [isOwn ? first : first.slice(prefix.length), ...rest];
}

/** Tells whether a path is one such as `.venv/bin/python`. The pod has a stand-in for it, so it is no input. */
async function isProgramOfEnvironment(files: ProjectFiles, typed: string, folder: string): Promise<boolean> {
  const environment = /^(.+)\/(?:bin|Scripts)\/[^/]+$/.exec(typed)?.[1];
  if (environment === undefined) return false;
  const markers = ["pyvenv.cfg", "conda-meta"].map((name) =>
    files.locate?.(`${environment}/${name}`, folder),
  );
  return (await Promise.all(markers)).some((marker) => marker?.exists);
}

const podPathOf = (path: string, typed: string): string =>
  joinPaths("/input", path) + (typed.endsWith("/") ? "/" : "");

/** Rewrites the project's absolute paths within a longer text. `named` has the existing ones that it lists as inputs. */
async function rewriteEmbeddedPaths(
  files: ProjectFiles,
  text: string,
  pattern: RegExp,
): Promise<{ readonly text: string } & Pick<CommandPaths, "named">> {
  const named: CommandPaths["named"][number][] = [];
  let [rewritten, end] = ["", 0];
  for (const { 0: item, index } of text.matchAll(pattern)) {
    const before = text.slice(Math.max(0, index - MAX_PATH_LENGTH), index);
    const isRemote = index > end + 1 && REMOTE_PREFIX.test(before);
    if (item === text || item.startsWith("//") || isRemote) continue;
    const { path, exists, isIgnored = false } = (await files.locate?.(item, "")) ?? {};
    if (path === undefined) continue;
    rewritten += text.slice(end, index) + podPathOf(path, item);
    end = index + item.length;
    const key = before.match(/(?<=^|[\s,{"'])[\w.-]+(?=["']?[=:])/g)?.at(-1) ?? "";
    const isWhole = !/[[{=]/.test(text.charAt(end));
    if (exists && isWhole && takesInput(key) && path !== "" && !isKeyPath(path, false))
      named.push({ path, isIgnored });
  }
  return { text: rewritten + text.slice(end), named };
}

const takesInput = (option: string): boolean => !OUTPUT_OPTION.test(option) && !NON_INPUT_OPTION.test(option);

/** Names the paths that are uploaded even though git ignores them. */
export function gitIgnoredInputWarnings({ named }: Pick<CommandPaths, "named">): TaskWarning[] {
  const paths = new Set(named.flatMap(({ path, isIgnored }) => (isIgnored ? path : [])));
  if (paths.size === 0) return [];
  const more = paths.size > MAX_NAMED_PATHS ? ` and ${paths.size - MAX_NAMED_PATHS} more` : "";
  const message = `Git ignores ${[...paths].slice(0, MAX_NAMED_PATHS).join(", ")}${more}, but the task needs it, so it is uploaded. To exclude it, name it in .dekuperignore.`;
  return [{ kind: "project-note", message }];
}
