import type { SourceFolder } from "@dekuper/protocol";
import { baseNameOf, joinPaths, normalizePath } from "../base/paths.ts";
import { projectFromFileList } from "../base/project-files.ts";
import {
  findReachableSources,
  MAX_SOURCE_BYTES,
  type ProjectSource,
  SOURCE_EXTENSION,
} from "./script-search.ts";
import type { TaskCommand } from "./task-command.ts";

const DEKUPER_TORCH_IMPORT =
  /^(?:[^#\n]*[;:])?[ \t]*(?:(?:from +|import (?:[\w., ]*,)? *)dekuper\.torch\b|from +dekuper +import [\w,( ]*\btorch\b)/m;

/** Returns the source code of the scripts that a command names, and of everything they import or start. */
export async function readCommandSources(
  command: TaskCommand,
  inputs: SourceFolder | undefined,
): Promise<string[]> {
  return (await findCommandSources(command, inputs)).map(({ text }) => text);
}

/** Like `readCommandSources`, with the paths. */
export async function findCommandSources(
  { text }: TaskCommand,
  inputs: SourceFolder | undefined,
): Promise<ProjectSource[]> {
  const scripts = inputs?.files.filter(({ path }) => SOURCE_EXTENSION.test(path)) ?? [];
  const files = projectFromFileList(scripts, async (file, most) => file.read(0, Math.min(file.size, most)));
  // Also match by file name, because the command may refer to an input through an alias path.
  const named = (await readReferencedScripts(text, { files: scripts })).map(({ path }) => path);
  // A repository may have many a `prepare.py`, and a whole path says which one runs.
  const typed = text.split(/[\s"';&|]+/);
  const folders = typed.filter((_, at) => typed[at - 1] === "cd");
  const words = new Set([
    ...typed,
    ...folders.flatMap((folder) => typed.map((word) => normalizePath(joinPaths(folder, word)))),
  ]);
  const isExact = (path: string): boolean => words.has(path) && (path.includes("/") || folders.length === 0);
  const exact = new Set(named.filter(isExact).map(baseNameOf));
  return findReachableSources(
    files,
    text,
    "",
    named.filter((path) => words.has(path) || !exact.has(baseNameOf(path))),
  );
}

/** Reads the Python and shell scripts among the inputs whose names occur in a command. */
export async function readReferencedScripts(
  command: string,
  inputs: SourceFolder | undefined,
): Promise<ProjectSource[]> {
  const scripts = [];
  for (const file of inputs?.files ?? []) {
    const name = baseNameOf(file.path);
    if (/\.(py|sh|sbatch|slurm)$/.test(name) && file.size <= MAX_SOURCE_BYTES && command.includes(name))
      scripts.push({ path: file.path, text: new TextDecoder().decode(await file.read(0, file.size)) });
  }
  return scripts;
}

export const importsDekuperTorch = (source: string): boolean => DEKUPER_TORCH_IMPORT.test(source);
