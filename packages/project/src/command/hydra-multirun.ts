import { msg, onCommandLine, shellQuote, type TaskWarning, taskWarning } from "@dekuper/protocol";
import { argumentsOf, parseShell } from "../base/shell-syntax.ts";

export const importsHydra = (scripts: readonly string[]): boolean =>
  scripts.some((text) => /^(?:import|from) hydra\b/m.test(text));

/** Matches an override with several values. A comma inside brackets or quotes belongs to one value. */
const SWEPT_OVERRIDE = /^\+{0,2}[\w./@]+=(?:(?:range|choice)\(.*\)|(?:\[.*?\]|\{.*?\}|[^[{"',])+,.*)$/;

/** Points to `--sweep` if a command leaves a sweep to Hydra's own `--multirun`. */
export function multirunHints(command: string, scripts: readonly string[]): TaskWarning[] {
  if (!importsHydra(scripts)) return [];
  for (const one of parseShell(command).commands) {
    const words = argumentsOf(one).map(({ text }) => text);
    // In `python -m train`, the flag is Python's own.
    const program = words.findIndex((word, at) => word.endsWith(".py") || words[at - 1] === "-m");
    const args = program < 0 ? [] : words.slice(program + 1);
    const flag = args.find((word) => word === "-m" || word === "--multirun");
    const swept = args.find((word) => SWEPT_OVERRIDE.test(word));
    if (flag === undefined || swept === undefined) continue;
    // Without a dot, a slash or a plus, `--sweep` would set a variable.
    const example = `--sweep ${shellQuote(swept.replace(/^(?=\w+=)/, "++"))}`;
    const advice = ` To run them in parallel and rank them, leave it out, and sweep each such override: ${example}`;
    return [
      taskWarning(
        "project-note",
        msg`With ${flag}, Hydra runs all trials within this one run.${onCommandLine(advice)}`,
      ),
    ];
  }
  return [];
}
