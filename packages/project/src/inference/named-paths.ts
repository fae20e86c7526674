/** Finds the words of a command, and the strings of its code, that may be paths. The caller checks which of them exist. */

import { joinPaths, normalizePath } from "../base/paths.ts";
import { argumentsOf, parseShell } from "../base/shell-syntax.ts";
import { OUTPUT_OPTION } from "./typed-paths.ts";

export interface NamedPath {
  readonly typed: string;
  /** Relative to the working folder's root, unless it begins with `/` or `~`. */
  readonly path: string;
  /** True if the context suggests that the path is written, and not read. */
  readonly isOutput: boolean;
}

const MAX_PATH_LENGTH = 1024;
const WRITING_CODE =
  /\b(?:save\w*|makedirs|mkdir|to_\w+|tofile|write\w*|dump)\(|, *(?:mode=)?["'][wax]b?["']/;

/** Resolves a path that a command names in `folder`. */
export function resolveInPod(typed: string, folder = ""): string {
  const path = typed.replace(/^\$(?:HOME|\{HOME\})(?=\/|$)/, "~");
  const whole = /^[/~]/.test(path) ? path : joinPaths(folder, path);
  const resolved = (whole.startsWith("/") ? "/" : "") + normalizePath(whole);
  return resolved.replace(/^\/(?:input|workspace)(?:\/|$)/, "");
}

/** Tells whether a path with slashes is `folder` or lies in it. The empty folder is the project's root. */
export const isWithinFolder = (path: string, folder: string): boolean =>
  folder === "" || `${path}/`.startsWith(`${folder}/`);

/** Returns the folder to which a script changes before anything else. */
export function startFolderOf(script: string): string {
  const [program, folder] = parseShell(script).commands[0]?.words ?? [];
  return program?.text === "cd" && folder ? resolveInPod(folder.text) : "";
}

export function pathsInCommand(script: string, start = ""): NamedPath[] {
  const found: NamedPath[] = [];
  let folder = start;
  for (const command of parseShell(script).commands) {
    const [program, target] = argumentsOf(command);
    if (program?.text === "cd") folder = resolveInPod(target?.text ?? "~", folder);
    if (/^(cd|echo|printf|mkdir|rm)$/.test(program?.text ?? "")) continue;
    for (const [at, word] of command.words.entries()) {
      const before = command.words[at - 1]?.text ?? "";
      if (word === program && !word.text.includes("/")) continue;
      if (/sh$/.test(program?.text ?? "") && /^-\w*c$/.test(before)) {
        found.push(...pathsInCommand(word.text, folder));
        continue;
      }
      const [, option = /^-[^=]*$|>$/.test(before) ? before : "", value = ""] =
        /^([^=/\s]*=|\d?[<>]+)?(.*)$/s.exec(word.text) ?? [];
      if (value.length > MAX_PATH_LENGTH || /^-|\0|:\/\//.test(value)) continue;
      const isOutput = option.endsWith(">") || OUTPUT_OPTION.test(option.replace(/=$/, ""));
      for (const typed of new Set([value, ...value.split(/[,:[\]"']/)]))
        if (typed !== "") found.push({ typed, path: resolveInPod(typed, folder), isOutput });
    }
  }
  return found;
}

/** Finds the values in code or settings that have a folder or an extension. */
export function pathsInCode(source: string, folder = ""): NamedPath[] {
  return source
    .split("\n")
    .filter((line) => line.length <= MAX_PATH_LENGTH && !/^\s*#/.test(line))
    .flatMap((line) =>
      [
        ...line.matchAll(
          /["']([\p{L}\p{N}_@+~$./-]+)(?=["'{*])|(?:^[\w -]+: +|[ =])((?:~|\.\.|\$HOME)?\/[\w./-]+)(?=\s|$)/gu,
        ),
      ].flatMap(({ 1: quoted, 2: bare, index }) => {
        const typed = quoted ?? bare ?? "";
        if (!/\/\.?[\p{L}\p{N}_]|\w\.[a-z]\w*$/u.test(typed)) return [];
        const key = line.slice(0, line.indexOf(typed, index)).replace(/\W+$/, "");
        const isOutput = WRITING_CODE.test(line) || (OUTPUT_OPTION.test(key) && !key.includes("join("));
        return { typed, path: resolveInPod(typed, folder), isOutput };
      }),
    );
}
