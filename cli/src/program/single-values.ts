/** Commander lets the last value of an option win, which would drop the first without a word, as in `--after A --after B`. */

import { DekuperError } from "@dekuper/protocol";
import type { Command } from "commander";

/** Makes each option that holds one value throw `USAGE` for another, in a command and all below it. A program parses only once. */
export function refuseSecondValues(command: Command): void {
  const given = new Map<string, string>();
  for (const option of command.options) {
    // A repeatable option has a parser that collects its values.
    if (option.isBoolean() || option.variadic || option.parseArg !== undefined) continue;
    const flag = option.long === "--network" ? "--market" : (option.long ?? option.flags);
    command.on(`option:${option.name()}`, (value: string | null) => {
      // An option whose value may be left out, such as `--resume`, has named nothing then.
      if (value === null)
        return void (given.has(flag) && command.setOptionValue(option.attributeName(), given.get(flag)));
      if (value !== (given.get(flag) ?? value))
        throw new DekuperError("USAGE", `${flag} takes one value, and was given twice.`, {
          details: { option: flag },
          hint: "Leave one of them out. Nothing was done.",
        });
      given.set(flag, value);
    });
  }
  for (const child of command.commands) refuseSecondValues(child);
}
