/** Converts command-line arguments to shell text, and locates a script's arguments within such text. */

import { shellQuote } from "@dekuper/protocol";
import { baseNameOf } from "../base/paths.ts";

const SHELL_WORD = String.raw`(?:'[^']*'|"(?:[^"\\]|\\.)*"|\\[^\n]|\$\([^)]*\)|[^\s'"\\;&|<>()])+`;
/** The words up to an operator, a redirection, a comment or the end of the line. */
const ARGUMENTS = new RegExp(String.raw`^(?:(?:[ \t]|\\\n)+(?!\d*[<>]|#)${SHELL_WORD})*`);

/** What a spec allows for one word of its command, such as the script of `sh -c`. */
export const MAX_COMMAND_LENGTH = 65_536;

/** papermill saves the notebook with its outputs after each cell. Parameters such as `-p lr 0.1` go after these options. */
export const PAPERMILL_OPTIONS = "--log-output --no-progress-bar -k python3";

/** Quotes an argument for the shell, but lets `$lr` and `${lr}` expand if `lr` is in `variables`. */
export function quotedArgument(argument: string, variables: readonly string[] = []): string {
  const [whole, ...pieces] = argument.split(/(\$\w+|\$\{\w+\})/);
  const isVariable = (piece: string, at: number): boolean =>
    at % 2 === 0 && variables.includes(piece.replace(/\W/g, ""));
  if (!pieces.some(isVariable)) return shellQuote(argument);
  const rest = pieces.map((piece, at) => (isVariable(piece, at) ? `"${piece}"` : piece && shellQuote(piece)));
  return [whole && shellQuote(whole), ...rest].join("");
}

/**
 * Joins arguments into shell text. As with ssh, a single argument that contains spaces is treated as a shell script.
 * `NAME=VALUE` before the program sets a variable.
 */
export function commandTextOf(words: readonly string[], variables: readonly string[]): string {
  const [first = ""] = words;
  if (words.length === 1 && /\s/.test(first)) return first;
  const program = words.findIndex((word) => !/^\w+=/.test(word));
  return words
    .map((word, at) => {
      const name = at < program ? word.slice(0, word.indexOf("=") + 1) : "";
      return name + quotedArgument(word.slice(name.length), variables);
    })
    .join(" ");
}

/** Splits a command around the arguments of its last invocation of `script`. Returns undefined if there is none. */
export function splitAtArguments(
  command: string,
  script: string,
): { readonly before: string; readonly args: string; readonly after: string } | undefined {
  const isNotebook = script.endsWith(".ipynb") && command.includes(PAPERMILL_OPTIONS);
  const isScript = ([word]: RegExpExecArray): boolean =>
    baseNameOf(word.replace(/'\\''|['"\\]/g, (mark) => (mark.length > 1 ? "'" : ""))) === baseNameOf(script);
  const code = command.replace(/(?<=^|\s)#.*/g, (comment) => " ".repeat(comment.length));
  const last = [...code.matchAll(new RegExp(SHELL_WORD, "g"))].findLast(isScript);
  if (last === undefined) return undefined;
  const end = isNotebook
    ? command.lastIndexOf(PAPERMILL_OPTIONS) + PAPERMILL_OPTIONS.length
    : last.index + last[0].length;
  const [args = ""] = ARGUMENTS.exec(command.slice(end)) ?? [];
  return { before: command.slice(0, end), args, after: command.slice(end + args.length) };
}
