import { parseShell, type SimpleCommand } from "./shell-syntax.ts";

/** Returns a script's commands, and those of the scripts that it passes to `sh -c`. */
export const commandsIn = (script: string): SimpleCommand[] =>
  parseShell(script).commands.flatMap((command) => [
    command,
    ...inlineScriptsOf(command).flatMap(commandsIn),
  ]);

/** Returns the scripts in a command such as `srun bash -c '…'`. */
export const inlineScriptsOf = ({ words }: SimpleCommand): string[] =>
  inlineScriptsIn(words.map(({ text }) => text));

export function inlineScriptsIn(words: readonly string[]): string[] {
  const shell = words.findIndex((word) => /(^|\/)(ba|da|k|z)?sh$/.test(word) && !/\s/.test(word));
  const option = words.findIndex((word, at) => at > shell && /^-[a-z]*c$/.test(word));
  return shell < 0 || option < 0 ? [] : words.slice(option + 1, option + 2);
}
