import type { SourceFolder } from "@dekuper/protocol";
import { projectFromFileList } from "../inputs/project-files.ts";
import { readReferencedScripts } from "./missing-network.ts";
import { findReachableSources, SOURCE_EXTENSION } from "./script-search.ts";
import type { TaskCommand } from "./task-command.ts";

const DEKUPER_TORCH_IMPORT =
  /^(?:[^#\n]*[;:])?[ \t]*(?:(?:from +|import (?:[\w., ]*,)? *)dekuper\.torch\b|from +dekuper +import [\w,( ]*\btorch\b)/m;

/** Returns the source code of the scripts that a command names, and of everything they import or start. */
export async function readCommandSources(
  { text }: TaskCommand,
  inputs: SourceFolder | undefined,
): Promise<string[]> {
  const scripts = inputs?.files.filter(({ path }) => SOURCE_EXTENSION.test(path)) ?? [];
  const files = projectFromFileList(scripts, async (file, most) => file.read(0, Math.min(file.size, most)));
  // Also match by file name, because the command may refer to an input through an alias path.
  const named = (await readReferencedScripts(text, { files: scripts })).map(({ path }) => path);
  return (await findReachableSources(files, text, "", named)).map(({ text }) => text);
}

export const importsDekuperTorch = (source: string): boolean => DEKUPER_TORCH_IMPORT.test(source);
