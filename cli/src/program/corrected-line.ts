/** Guesses what a user meant by a command line with an unknown command or option. */

import { secretsIn } from "@dekuper/client/internal/tasks";
import { shellQuote } from "@dekuper/protocol";
import type { Command } from "commander";
import { referToSecrets, type Shell, secretOfEnvFlag } from "../task/secret-references.ts";

/** Returns the hint for Commander's error `message`: the corrected line if there is one, or else where to find help. */
export function usageHintFor(
  program: Command,
  args: readonly string[],
  message: string,
  shell: Shell,
): string {
  const { path, own, others } = sortArguments(program, args);
  const [, unknown = ""] = /unknown (?:option|command) '(.*)'/.exec(message) ?? [];
  const [, similar] = /\(Did you mean (\S+)\?\)/.exec(message) ?? [];
  const [first = "-", ...rest] = others;
  const lines: (readonly string[])[] = [];
  if (/^(run|plan)$/.test(path.join(" ")) && unknown !== "" && !/^-|\.(ya?ml|json)$/.test(first))
    lines.push(
      /\.(py|ipynb|sh|sbatch|slurm)$/.test(first)
        ? [...path, first, ...own, "--", ...rest]
        : [...path, ...own, "--", ...others],
    );
  if (similar !== undefined && args.includes(unknown))
    lines.unshift(args.with(args.indexOf(unknown), unknown.replace(/^[^=]*/, similar)));
  if (lines.length === 0)
    return `\`dekuper ${[...path, "--help"].join(" ")}\` lists the ${path.length > 0 ? "arguments and options" : "commands"}.`;
  const text = lines
    .map((words) => `dekuper ${words.map(shellQuote).join(" ")}`)
    .join("\nor, if it is an option of your program:\n");
  const secrets = [
    ...[text, ...args].flatMap(secretsIn),
    ...args.flatMap((arg) => secretOfEnvFlag(arg) ?? []),
  ];
  return referToSecrets(text, secrets, shell).text;
}

/** Separates the command's name and Dekuper's `own` options from all other words. */
function sortArguments(
  program: Command,
  args: readonly string[],
): Record<"path" | "own" | "others", string[]> {
  const [path, own, others]: [string[], string[], string[]] = [[], [], []];
  const rest = [...args];
  let command = program;
  for (let word = rest.shift(); word !== undefined && word !== "--"; word = rest.shift()) {
    const [name] = word.split("=");
    const child = command.commands.find((one) => one.name() === word);
    const option = [...command.options, ...program.options].find(
      ({ long, short }) => long === name || short === name,
    );
    if (child !== undefined) {
      command = child;
      path.push(word);
    } else if (option === undefined) others.push(word);
    else own.push(word, ...rest.splice(0, option.required && name === word ? 1 : 0));
  }
  return { path, own, others: [...others, ...rest] };
}
