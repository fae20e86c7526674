import { parseShell, type SimpleCommand } from "./shell-syntax.ts";

/** Returns a script's commands, and those of the scripts that it passes to `sh -c`. */
export const commandsIn = (script: string): SimpleCommand[] =>
  parseShell(script).commands.flatMap((command) => [
    command,
    ...inlineScriptsOf(command).flatMap(commandsIn),
  ]);

/** Returns the scripts in a command such as `srun bash -c '…'`. */
export function inlineScriptsOf({ words }: SimpleCommand): string[] {
  const shell = words.findIndex(({ text }) => /^(\S*\/)?(ba|da|k|z)?sh$/.test(text));
  const option = words.findIndex(({ text }, at) => at > shell && /^-[a-z]*c$/.test(text));
  return shell < 0 || option < 0 ? [] : words.slice(option + 1, option + 2).map(({ text }) => text);
}
