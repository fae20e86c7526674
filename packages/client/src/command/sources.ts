import type { SourceFolder } from "@dekuper/protocol";
import { namedScripts } from "../task/missing-network.ts";
import type { TaskCommand } from "./task-command.ts";

const IMPORTS_TORCH =
  /^(?:[^#\n]*[;:])?[ \t]*(?:(?:from +|import (?:[\w., ]*,)? *)dekuper\.torch\b|from +dekuper +import [\w,( ]*\btorch\b)/m;

/** Returns the texts of the scripts that a command names, and of those that these import or start. */
export async function sourcesOf({ text }: TaskCommand, inputs: SourceFolder | undefined): Promise<string[]> {
  const scripts = await namedScripts(text, inputs);
  const names = scripts.flatMap(({ path, text }) =>
    path.endsWith(".sh")
      ? text
      : (text.match(/(?<=^(?:from|import) )\w+/gm) ?? []).map((name) => `${name}.py`),
  );
  return [...scripts, ...(await namedScripts(names.join(" "), inputs))].map(({ text }) => text);
}

export const importsDekuperTorch = (source: string): boolean => IMPORTS_TORCH.test(source);
