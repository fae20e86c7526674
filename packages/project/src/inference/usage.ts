/** Collects what a task's command runs and reads, for comparison with the user's machine and a lab's shared folders. */

import type { SourceFolder } from "@dekuper/protocol";
import { baseNameOf, folderOf } from "../base/paths.ts";
import { isShellSource, MAX_SOURCE_BYTES, type ProjectSource } from "../command/script-search.ts";
import { readShellScripts } from "../command/shell-scripts.ts";
import { findCommandSources } from "../command/sources.ts";

export interface Usage {
  /** The command, then the code that it reaches and the settings files that either names. Comment lines are removed. */
  readonly sources: readonly ProjectSource[];
}

/** The `path` of the command among the sources. */
const COMMAND = "The command";
export const SETTINGS_EXTENSION = /\.(ya?ml|json|toml|cfg|conf|config|ini|gin)$|(^|\/)configs?\/.*\.txt$/;
const MAX_SETTINGS_FILES = 50;

export const isShell = ({ path }: ProjectSource): boolean =>
  isShellSource({ path }) && !SETTINGS_EXTENSION.test(path);

export async function readUsage(command: string, inputs: SourceFolder): Promise<Usage> {
  const reached = await findCommandSources({ text: command, words: [] }, inputs);
  const scripts = (await readShellScripts(command, inputs, reached))
    .slice(1)
    .filter((script) => !reached.includes(script) && baseNameOf(script.path) !== "Makefile");
  const code = [{ path: COMMAND, text: command }, ...reached, ...scripts];
  const sources = [...code, ...(await readNamedSettings(code, inputs))].map(({ path, text }) => ({
    path,
    text: (path.endsWith(".ipynb") ? text.replaceAll('\\"', '"') : text).replace(/^[ \t]*#.*/gm, ""),
  }));
  return { sources };
}

/** Like `readUsage`, with the modules that Hydra's settings name as a `_target_`, and that no code imports. */
export async function readUsageWithTargets(command: string, inputs: SourceFolder): Promise<Usage> {
  const usage = await readUsage(command, inputs);
  const modules = new Set(
    usage.sources.flatMap(({ text }) => text.match(/(?<=_target_: ["']?)[\w.]+(?=\.\w)/g) ?? []),
  );
  if (modules.size === 0) return usage;
  const { sources } = await readUsage([...modules].map((name) => `python -m ${name}`).join("\n"), inputs);
  const known = new Set(usage.sources.map(({ path }) => path));
  return { sources: [...usage.sources, ...sources.filter(({ path }) => !known.has(path))] };
}

/** Hydra names a folder of settings, and leaves out their extensions. */
function readNamedSettings(
  code: readonly ProjectSource[],
  { files }: SourceFolder,
): Promise<ProjectSource[]> {
  const words = new Set(code.flatMap(({ text }) => text.match(/[\w.-]+/g) ?? []));
  const isNamed = (path: string) =>
    words.has(baseNameOf(path)) ||
    (words.has("hydra") &&
      /\.ya?ml$/.test(path) &&
      folderOf(path)
        .split("/")
        .some((name) => name === "" || words.has(name)));
  return Promise.all(
    files
      .filter(({ path, size }) => SETTINGS_EXTENSION.test(path) && size <= MAX_SOURCE_BYTES && isNamed(path))
      .slice(0, MAX_SETTINGS_FILES)
      .map(async (file) => ({
        path: file.path,
        text: new TextDecoder().decode(await file.read(0, file.size)),
      })),
  );
}
