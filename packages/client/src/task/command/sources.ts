import type { SourceFolder } from "@dekuper/protocol";
import { listedFiles } from "../inputs/project-files.ts";
import { namedScripts } from "./missing-network.ts";
import { SCRIPT, sourcesFrom } from "./script-search.ts";
import type { TaskCommand } from "./task-command.ts";

const IMPORTS_TORCH =
  /^(?:[^#\n]*[;:])?[ \t]*(?:(?:from +|import (?:[\w., ]*,)? *)dekuper\.torch\b|from +dekuper +import [\w,( ]*\btorch\b)/m;

/** Returns the source code of the scripts that a command names, and of everything they import or start. */
export async function sourcesOf({ text }: TaskCommand, inputs: SourceFolder | undefined): Promise<string[]> {
  const scripts = inputs?.files.filter(({ path }) => SCRIPT.test(path)) ?? [];
  const files = listedFiles(scripts, async (file, most) => file.read(0, Math.min(file.size, most)));
  // Also match by file name, because the command may refer to an input through an alias path.
  const named = (await namedScripts(text, { files: scripts })).map(({ path }) => path);
  return (await sourcesFrom(files, text, "", named)).map(({ text }) => text);
}

export const importsDekuperTorch = (source: string): boolean => IMPORTS_TORCH.test(source);
