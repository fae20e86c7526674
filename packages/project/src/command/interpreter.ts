/**
 * Chooses the interpreter for a task's script. Every script starts through `sh`, because the client cannot know which
 * other programs an image contains. If the script has a `#!` line or uses bash syntax, it is wrapped in a little shell
 * code that finds the best available interpreter inside the pod.
 */

import { shellQuote } from "@dekuper/protocol";
import { needsBash } from "./needs-bash.ts";

/** The program that executes a script. */
export interface Interpreter {
  /** The program as written in the `#!` line, such as `/bin/bash`. */
  readonly program: string;
  /** The program's base name, such as `bash`. */
  readonly name: string;
  readonly options: readonly string[];
  readonly isShell: boolean;
}

const SHELLS = /^(ba|da|a|k|z)?sh$/;
const SH: Interpreter = { program: "sh", name: "sh", options: [], isShell: true };
const BASH: Interpreter = { program: "bash", name: "bash", options: [], isShell: true };

/** Reads the `#!` line at the beginning of a script. Returns undefined if it has none. */
export function shebangOf(script: string): Interpreter | undefined {
  const line = /^#![ \t]*(\/[^\n]*|(?:bash|sh|python3?)\b[^\n]*)/.exec(script.trimStart())?.[1];
  if (line === undefined) return undefined;
  const words = line.trim().split(/\s+/);
  const afterEnv = words[0]?.endsWith("/env") ? words.slice(words[1] === "-S" ? 2 : 1) : [];
  const [program = "", ...rest] = /^[^-=][^=]*$/.test(afterEnv[0] ?? "") ? afterEnv : words;
  const name = program.slice(program.lastIndexOf("/") + 1);
  const isShell = SHELLS.test(name);
  const comment = rest.findIndex((word) => word.startsWith("#"));
  const options = rest.slice(0, comment < 0 ? undefined : comment);
  return { program, name, isShell, options: options.filter((word) => !isShell || !/^--?$/.test(word)) };
}

/** Returns the interpreter in a script's `#!` line, or else bash if the script needs it. Undefined means plain `sh`. */
function interpreterOf(script: string): Interpreter | undefined {
  const named = shebangOf(script);
  if (named === undefined) return needsBash(script) ? BASH : undefined;
  return named.name === "sh" && named.options.length === 0 ? undefined : named;
}

/** Returns the programs to look for in the image, in order of preference. */
function interpreterCandidates({ program, name, isShell }: Interpreter): string[] {
  const similar = /^[kz]sh$/.test(name) ? ["bash"] : name === "python" ? ["python3"] : [];
  return [...new Set([program, name, ...similar, ...(isShell ? [SH.program] : [])])];
}

/** Returns shell code that starts the first candidate interpreter found in the image. */
function interpreterInvocation(interpreter: Interpreter): string {
  const candidates = interpreterCandidates(interpreter).map(shellQuote);
  const last = candidates.pop();
  const found = [...candidates.map((one) => `command -v ${one}`), `echo ${last}`].join(" || ");
  const program = candidates.length === 0 ? last : `"$(${found})"`;
  return [program, ...interpreter.options.map(shellQuote)].join(" ");
}

/**
 * Returns shell code that runs the script passed in `$1`. The interpreter is started with `exec`, so it receives signals
 * and its exit code becomes the task's. A `setup` shell script also stops at the first failure, and lets the agent record
 * the variables it exports.
 */
function wrapperScriptOf(interpreter: Interpreter, isSetup = false): string {
  const starter = interpreterInvocation(interpreter);
  if (interpreter.isShell)
    return isSetup ? `exec ${starter} -e -c "\${DEKUPER_SETUP_HOOK-}$1"` : `exec ${starter} -c "$1"`;
  return [
    "script=$(mktemp) || exit",
    'printf %s "$1" > "$script" || exit',
    // Python looks for modules next to the temporary script, but the task's modules are in the working folder.
    ...(interpreter.name.startsWith("python")
      ? [`export PYTHONPATH="$PWD\${PYTHONPATH:+:$PYTHONPATH}"`]
      : []),
    `exec ${starter} "$script"`,
  ].join("\n");
}

/** Returns a spec's `command` for a script. */
export function scriptCommand(script: string): readonly string[] {
  const interpreter = interpreterOf(script);
  return interpreter === undefined
    ? ["sh", "-c", script]
    : ["sh", "-c", wrapperScriptOf(interpreter), "sh", script];
}

/** Returns a spec's `setup` for a script. Agents run it with `sh -e -c`. */
export function scriptSetup(script: string): string {
  const interpreter = interpreterOf(script);
  return interpreter === undefined
    ? script
    : `set -- ${shellQuote(script)}\n${wrapperScriptOf(interpreter, true)}`;
}

/**
 * Returns the shell code to put before the file name of a script with this content: either `sh`, or a lookup of the
 * interpreter that the script names or needs.
 */
export function interpreterPrefixFor(script: string): string {
  return interpreterInvocation(interpreterOf(script) ?? SH);
}
