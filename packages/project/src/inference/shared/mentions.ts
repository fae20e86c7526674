/** Finds the absolute paths that a task names in its command, variables, setup, code and settings files. */

import { sharedFolderOf, sharedPathSchema } from "@dekuper/protocol";
import { argumentsOf, parseShell } from "../../base/shell-syntax.ts";
import type { ProjectSource } from "../../command/script-search.ts";
import { pathsInCode, pathsInCommand, resolveInPod } from "../named-paths.ts";
import { OUTPUT_OPTION, POD_PATH } from "../typed-paths.ts";
import { isShell, SETTINGS_EXTENSION } from "../usage.ts";

/** A text of the task. `isDirect` if the user has set it for this run, unlike a default in the code. */
export interface TaskText extends ProjectSource {
  readonly isDirect?: boolean | undefined;
}

export interface Mention {
  readonly path: string;
  /** Where the task names it, such as `The command` or `conf/data.yaml`. */
  readonly source: string;
  readonly isDirect: boolean;
  /** True if the context suggests that the path is written. */
  readonly isOutput: boolean;
}

/** Also finds the path in `${DATA:-/mnt/data}` and in `file:///mnt/data`, but not in `$ROOT/mnt` or `https://host/mnt`. */
const ABSOLUTE_PATH = /(?:(?<![\p{L}\p{N}_.~/$)}*-])|(?<=:-))(?:\/+[\p{L}\p{N}_.@+=-]+)+/gu;
/** What continues a name with a pattern, a variable or an escape. */
const OPEN_END = /^(?:[*?[{$%\\]|["']\s*[+%$])/;
/** Folders that images have, and in which tasks make their own files. */
const IMAGE_PATH = /^\/(?:(?:tmp|var|run|opt|root|sbin|lib\w*)(?:\/|$)|(?:home|mnt)$)/;
const PLAIN_PATH = /^(?:\/[\p{L}\p{N}_.@+-]+)+$/u;

/** Returns the paths within `folders`, in the order of the texts. A name that is completed at run time counts as its folder. */
export function mentionsWithin(folders: readonly string[], texts: readonly TaskText[]): Mention[] {
  const found = new Map<string, Mention>();
  for (const { path: source, text, isDirect = false } of texts)
    for (const { 0: typed, index } of text.matchAll(ABSOLUTE_PATH)) {
      const [before, after] = [text.slice(Math.max(0, index - 80), index), text.slice(index + typed.length)];
      const whole = resolveInPod(typed);
      const isQuotedWithSpace = /["']$/.test(before) && after.startsWith(" ");
      const isOpen = !folders.includes(whole) && (isQuotedWithSpace || OPEN_END.test(after));
      const path = isOpen ? whole.slice(0, whole.lastIndexOf("/")) : whole;
      if (before.endsWith(":") && /^\/\/[^/]/.test(typed)) continue; // a URL's host
      if (!sharedFolderOf(path, folders) || !sharedPathSchema.safeParse(path).success || found.has(path))
        continue;
      const key = /([\w.-]+)["']?[ \t]*[=: ][ \t]*["']?$/.exec(before)?.[1] ?? "";
      const isOutput = /(?<![=-])>\s*["']?$/.test(before) || OUTPUT_OPTION.test(key);
      found.set(path, { path, source, isDirect, isOutput });
    }
  return [...found.values()];
}

/**
 * Returns the other absolute paths that the task seems to read, and does not create. Code is left out, because its paths are
 * often unused defaults, and its strings often no paths.
 */
export function mentionsOutside(folders: readonly string[], texts: readonly TaskText[]): Mention[] {
  const named = texts.flatMap(({ path: source, text, isDirect = false }) => {
    const isSettings = SETTINGS_EXTENSION.test(source);
    if (!isSettings && !isDirect && !isShell({ path: source, text })) return [];
    const paths = isSettings ? pathsInCode(text) : pathsInCommand(text);
    return paths.map(({ path, isOutput }) => ({ path, source, isDirect, isOutput }));
  });
  const made = [
    ...named.flatMap(({ path, isOutput }) => (isOutput && path.startsWith("/") ? path : [])),
    ...texts.flatMap(({ text, isDirect, path }) =>
      isDirect || isShell({ path, text }) ? ownWordsIn(text) : [],
    ),
  ];
  const isMade = (path: string): boolean =>
    made.some((other) => sharedFolderOf(path, [other]) ?? sharedFolderOf(other, [path]));
  const missing = named.filter(
    ({ path }) =>
      PLAIN_PATH.test(path) &&
      !POD_PATH.test(path) &&
      !IMAGE_PATH.test(path) &&
      !sharedFolderOf(path, folders) &&
      !isMade(path),
  );
  return missing.filter(({ path }, at) => missing.findIndex((other) => other.path === path) === at);
}

/** Returns the paths that a script creates, and the patterns that only look like paths. */
function ownWordsIn(script: string): string[] {
  return parseShell(script).commands.flatMap((command) => {
    const [program = "", ...words] = argumentsOf(command).map(({ text }) => text);
    const isCopy = /^(cp|mv|ln|rsync|git)$/.test(program);
    const own = isCopy ? words.slice(-1) : /^(mkdir|touch|tee|sed|awk|curl|wget)$/.test(program) ? words : [];
    return own.flatMap((word) => (/^\/./.test(word) ? resolveInPod(word) || [] : []));
  });
}
