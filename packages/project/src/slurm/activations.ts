/**
 * Lets a batch script get past the lines that activate its cluster's environments. The script stays unchanged: bash imports
 * functions from its environment that stand in for `conda` and `source`.
 */

import { shellQuote } from "@dekuper/protocol";
import { argumentsOf, parseShell } from "../base/shell-syntax.ts";

const CONDA_LINE = /^(conda|mamba|micromamba) ((de)?activate|init|shell)\b/;
const ENVIRONMENT_FILE = /(^|\/)((de)?activate|(conda|mamba|modules|lmod)\.sh|\.bashrc|\.(bash_)?profile)$/;

const skip = (name: string): string => `echo "dekuper: Skipped ${name} $*" >&2`;

/** If the image has conda, its shell hook replaces this function. */
const condaFunction = (name: string): string =>
  `case \${1-} in activate|deactivate) ${skip(name)};; init|info|shell*) ! type -P ${name} >/dev/null || command ${name} "$@";; *) command ${name} "$@";; esac`;

const sourceFunction = (name: string): string =>
  `export -nf ${name}; if [ -e "$1" ] || type -P "$1" >/dev/null; then builtin ${name} "$@"; else ${skip(name)}; fi`;

export interface SkippedActivations {
  /** The words of each line that has a stand-in. */
  readonly lines: readonly (readonly string[])[];
  /** Shell words to put before bash. */
  readonly prefix: readonly string[];
}

const linesOf = (script: string): string[][] =>
  parseShell(script).commands.map((command) => argumentsOf(command).map(({ text }) => text));

/** `scripts` are the batch script and then the shell scripts that it starts. */
export function skippedActivations(scripts: readonly string[]): SkippedActivations {
  const [main = [], ...others] = scripts.map(linesOf);
  const conda = [main, ...others].flat().filter((words) => CONDA_LINE.test(words.join(" ")));
  // A file that is sourced inside a function loses the script's arguments and its own `declare`s. So `source` is replaced
  // only in the batch script, and only if it reads nothing else there.
  const sourced = ["source", "."].flatMap((name) => {
    const lines = main.filter(([program]) => program === name);
    return lines.every(([, path = ""]) => ENVIRONMENT_FILE.test(path)) ? lines : [];
  });
  const functions = new Map([
    ...conda.map(([name = ""]) => [name, condaFunction(name)] as const),
    ...sourced.map(([name = ""]) => [name, sourceFunction(name)] as const),
  ]);
  const variables = [...functions].map(([name, body]) => shellQuote(`BASH_FUNC_${name}%%=() { ${body}; }`));
  return { lines: [...sourced, ...conda], prefix: variables.length > 0 ? ["env", ...variables] : [] };
}
