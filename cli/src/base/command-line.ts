/** Edits the options of a suggested `dekuper` command. The words of the user's own program, after `--`, are kept apart. */
import { shellQuote } from "@dekuper/protocol";

function split(command: string): { readonly own: string[]; readonly rest: string[] } {
  const own: string[] = command.match(/(?:'[^']*'|\\.|\S)+/g) ?? [];
  return { own, rest: own.includes("--") ? own.splice(own.indexOf("--")) : [] };
}

/** Adds options, which must be quoted already. */
export function withOptions(command: string, options: string): string {
  const { own, rest } = split(command);
  return options === "" ? command : [...own, options.trim(), ...rest].join(" ");
}

export function hasFlag(command: string, flag: string, value?: string): boolean {
  const { own } = split(command);
  return own.some((word, at) => word === flag && (value === undefined || own[at + 1] === shellQuote(value)));
}

/** Replaces each value of a flag, in its quoted form. */
export function mapFlag(command: string, flag: string, change: (quoted: string) => string): string {
  const { own, rest } = split(command);
  const words = own.map((word, at) => (own[at - 1] === flag ? change(word) : word));
  return [...words, ...rest].join(" ");
}

/** Sets a flag. Its earlier value is replaced, unless the flag `isList`. */
export function withFlag(command: string, flag: string, value: string, isList = false): string {
  return isList || !hasFlag(command, flag)
    ? withOptions(command, `${flag} ${shellQuote(value)}`)
    : mapFlag(command, flag, () => shellQuote(value));
}

/** Returns the quoted words of a plain command, and none if `dekuper run` names a script or a task file. */
export function plainCommandOf(command: string): string[] {
  const { own, rest } = split(command);
  return (own[2] ?? "--").startsWith("--") && !own.includes("--slurm") ? rest.slice(1) : [];
}

/** Replaces a plain command with shell code. */
export const withScript = (command: string, script: string): string =>
  [...split(command).own, "--", shellQuote(script)].join(" ");
