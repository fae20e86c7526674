import type { SourceFolder } from "@dekuper/protocol";
import { baseNameOf, folderAndAncestors, folderOf, normalizePath } from "../../base/paths.ts";
import { shellQuoted } from "../../base/shell-syntax.ts";
import { aboutPath, type TaskWarning, withFix } from "../../model/task-problems.ts";
import { MAX_SOURCE_BYTES } from "../command/script-search.ts";
import { readCommandSources } from "../command/sources.ts";
import { isKeyPath } from "../inputs/key-files.ts";
import { OUTPUT_OPTION } from "./typed-paths.ts";

/** Paths that are unlikely to be inputs: hidden folders, tool folders and typical output folders. */
const UNLIKELY_INPUT_PATH =
  /(^|\/)(\.[^/]*|__pycache__|v?env|node_modules|build|dist|wandb|mlruns|multirun|(\w+_)?(out(put)?s?|logs?|runs?|results?|saved?|te?mp|cache|checkpoints?|ckpts?))(\/|$)|\.(log|pyc|task\.yaml|egg-info)$/i;
/** Matches a quoted string, a YAML value, or the value after an `=`. */
const STRING_VALUES = /["']([^"'\s]{2,200})["']|(?:^[\w -]+: +|=)([\w./-]{2,200})(?=\s|$)/g;
const CONFIG_FILE_EXTENSION = /\.(ya?ml|json|toml|cfg|ini|gin|data)$/;
const MAX_LINE_LENGTH = 1_000;

/**
 * Warns if a task's code or configuration refers to a path that is excluded from the upload. The path is not added
 * automatically, because git-ignored files may be private. `inTerminal` formats a project path as the user would type it.
 */
export async function excludedPathWarnings(
  command: string,
  inputs: SourceFolder & { readonly leftOut: readonly string[] },
  inTerminal?: (path: string) => string,
): Promise<TaskWarning[]> {
  const typed = inTerminal ?? String;
  const excluded = inputs.leftOut.filter(
    (path) => !UNLIKELY_INPUT_PATH.test(path) && !isKeyPath(path, false),
  );
  if (excluded.length === 0) return [];
  const code = [command, ...(await readCommandSources({ text: command, words: [] }, inputs))];
  const words = new Set(command.split(/[\s/"'=]+/));
  const mentioned = new Set(code.flatMap((text) => text.match(/[\w.-]{1,100}\.\w{3,4}\b/g) ?? []));
  const settings = inputs.files
    .filter(
      ({ path, size }) =>
        size <= MAX_SOURCE_BYTES && CONFIG_FILE_EXTENSION.test(path) && mentioned.has(baseNameOf(path)),
    )
    .map(async (file) => new TextDecoder().decode(await file.read(0, file.size)));
  const lines = [...code, ...(await Promise.all(settings))]
    .flatMap((text) => text.split("\n"))
    .filter((line) => line.length <= MAX_LINE_LENGTH && !/^\s*#/.test(line));
  const named = new Set<string>();
  for (const line of lines)
    for (const { 1: quoted, 2: bare, index } of line.matchAll(STRING_VALUES)) {
      const value = quoted ?? bare ?? "";
      // Skip dictionary keys such as `batch["data"]`, and paths that the code writes to.
      if (
        line[index - 1] === "[" ||
        OUTPUT_OPTION.test(line.slice(0, index + 1).replace(/\W+$/, "")) ||
        /\bsave\w*\(/.test(line)
      )
        continue;
      const path = normalizePath(value).replace(/^(\.\.\/)+/, "");
      for (const one of /\//.test(value) ? folderAndAncestors(path) : [path]) named.add(one);
    }
  // A bare word such as `data` should not match a folder of that name elsewhere in the repository.
  const isNamed = (path: string): boolean =>
    path.split("/").some((_, at, names) => {
      const end = names.slice(at).join("/");
      return named.has(end) && (at === 0 || /[./]/.test(end) || words.has(names[at - 1] ?? ""));
    });
  const found = excluded.filter(isNamed);
  const [first] = found;
  if (first === undefined) return [];
  const isOneFolder = found.length > 1 && found.every((path) => folderOf(path) === folderOf(first));
  const value = typed((isOneFolder && folderOf(first)) || first);
  const input = shellQuoted(value);
  const paths =
    found.length === 1
      ? `${typed(first)}, which is`
      : `${typed(first)} and ${found.length - 1} more, which are`;
  const remedy = inTerminal ? `--input ${input}` : `${input} by itself`;
  const message = `The code names ${paths} not uploaded. If the run reads that, add ${remedy}.`;
  const warning = aboutPath(first, { kind: "excluded-path-named", message });
  return [withFix(warning, { missing: value, settings: [{ name: "inputs", value }] })];
}
