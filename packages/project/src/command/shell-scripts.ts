import type { SourceFolder } from "@dekuper/protocol";
import { commandsIn } from "../base/inline-scripts.ts";
import { baseNameOf } from "../base/paths.ts";
import { argumentsOf } from "../base/shell-syntax.ts";
import { isShellSource, MAX_SOURCE_BYTES, type ProjectSource } from "./script-search.ts";
import { findCommandSources } from "./sources.ts";

const MAX_SCRIPTS = 50;
const SHELL_HEADER = /^#!.*\b(ba|da|k|z)?sh\b|^#SBATCH\s/m;

/**
 * Returns the shell code that a command runs, beginning with the command itself, whose path is empty. Beyond what
 * `findCommandSources` has `found`, it has the scripts without a usual extension, sourced files and Makefiles.
 */
export async function readShellScripts(
  command: string,
  inputs: SourceFolder | undefined,
  found?: readonly ProjectSource[],
): Promise<ProjectSource[]> {
  const reached = found ?? (await findCommandSources({ text: command, words: [] }, inputs));
  const scripts = [{ path: "", text: command }, ...reached.filter(isShellSource)];
  const seen = new Set(reached.map(({ path }) => path));
  // Files are matched by name, so one that was found by its path hides its namesakes.
  const reachedNames = new Set(reached.map(({ path }) => baseNameOf(path)));
  for (const { text } of scripts) {
    const lines = commandsIn(text).map((one) => argumentsOf(one).map((word) => baseNameOf(word.text)));
    const sourced = new Set(
      lines.flatMap(([program = "", file = ""]) =>
        program === "make" ? "Makefile" : /^(source|\.|(ba|da|k|z)?sh|sbatch)$/.test(program) ? file : [],
      ),
    );
    const started = new Set(
      lines.flatMap((words) => (words[0] === "dekuper-sbatch" ? words : words.slice(0, 1))),
    );
    for (const file of inputs?.files ?? []) {
      const name = baseNameOf(file.path);
      if (
        !(sourced.has(name) || started.has(name)) ||
        seen.has(file.path) ||
        reachedNames.has(name) ||
        seen.size > reached.length + MAX_SCRIPTS
      )
        continue;
      seen.add(file.path);
      if (file.size > MAX_SOURCE_BYTES || !isShellSource(file)) continue;
      const own = new TextDecoder().decode(await file.read(0, file.size));
      if (sourced.has(name) || SHELL_HEADER.test(own)) scripts.push({ path: file.path, text: own });
    }
  }
  return scripts;
}
