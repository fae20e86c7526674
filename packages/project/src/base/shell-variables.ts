/** Finds the variables that a shell script reads, and those that it sets. */

import { commandsIn, inlineScriptsOf } from "./inline-scripts.ts";
import { argumentsOf, parseShell } from "./shell-syntax.ts";

/** Matches `${A:-1}` and the like, which allow for an unset variable. */
const HAS_DEFAULT = /^\$\{\w+:?[-=+]/;
const SETS_ITS_ARGUMENTS = /^(read|mapfile|readarray|getopts|local|declare|typeset|let|unset)$/;

/** Returns the variables that a script reads, and leaves to others to set. */
export function unsetVariablesIn(script: string): string[] {
  const handled = new Set(handledIn(script));
  return [...new Set(variablesReadIn(script))].filter((name) => !handled.has(name));
}

export function variablesReadIn(script: string): string[] {
  const { commands, expansions } = parseShell(script);
  return [
    ...expansions.flatMap((one) =>
      HAS_DEFAULT.test(one) ? [] : (/^\$\{?[#!]?([A-Za-z_]\w*)/.exec(one)?.[1] ?? []),
    ),
    ...commands.flatMap(inlineScriptsOf).flatMap(variablesReadIn),
  ];
}

/** Returns the variables that a script sets anywhere, or tests for being set. */
export function handledIn(script: string): string[] {
  const patterns = [
    /(?<![\w$-])([A-Za-z_]\w*)(?:\[[^\]\n]*\])?\+?=/g,
    /\(\( *(\w+) *[-+*/]?=/g,
    /\$\{(\w+):?=/g,
    /\b(?:for|select|printf -v) +(\w+)/g,
    /(?:\[|\btest|!|&&|\|\|) +-[znv] +"?\$?\{?(\w+)/g,
  ];
  const filled = commandsIn(script).flatMap((command) => {
    const [program = "", ...rest] = argumentsOf(command).map(({ text }) => text);
    return SETS_ITS_ARGUMENTS.test(program) ? rest : [];
  });
  return [
    ...filled,
    ...patterns.flatMap((pattern) => [...script.matchAll(pattern)].map(([, name = ""]) => name)),
  ];
}
