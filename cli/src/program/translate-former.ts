import { DekuperError } from "@dekuper/protocol";
import type { Command } from "commander";
import {
  type FormerFlag,
  formerCommands,
  formerGlobalFlags,
  formerKeyVariables,
  type RemovedFeature,
} from "./former-commands.ts";

/** A command line whose legacy commands and flags have been translated to their current equivalents. */
export interface TranslatedCommandLine {
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
}

/** A flag from the command line, with its value and its original arguments in `words`. */
interface ParsedFlag {
  readonly name: string;
  readonly value: string | undefined;
  readonly words: readonly string[];
}

/**
 * Translates a command line that uses `formerCommands`, and leaves any other unchanged. Throws `USAGE` if it uses a
 * removed feature.
 */
export function translateFormerCommand(
  args: readonly string[],
  env: NodeJS.ProcessEnv,
  program: Command,
): TranslatedCommandLine {
  const { operands, flags, rest } = splitOperandsAndFlags(args, flagsWithValue(program));
  const name = [operands.slice(0, 2).join(" "), operands[0] ?? ""].find(isFormerCommand);
  if (name === undefined) {
    refuseFormerGroup(operands[0], program);
    return { args, env };
  }
  const former = formerCommands[name] ?? {};
  if ("because" in former) throw removedFeatureError(`\`${name}\``, former);
  const rules = { ...formerGlobalFlags, ...former.flags };
  const given = [...operands.slice(name.split(" ").length), ...rest];
  const wanted = former.operands?.(given, new Set(flags.map((flag) => flag.name))) ?? given;
  if (former.runs === undefined && wanted === given && flags.every((flag) => rules[flag.name] === undefined))
    return { args, env };

  const key = former.runs && !env.DEKUPER_KEY && formerKeyVariables.map((each) => env[each]).find(Boolean);
  const variables: NodeJS.ProcessEnv = { ...env, ...(key && { DEKUPER_KEY: key }) };
  const words = flags.flatMap((flag) => translateFlag(flag, rules[flag.name], variables));
  const command = (former.runs ?? name).split(" ");
  const ordered = rest.length > 0 ? [...words, "--", ...wanted] : [...wanted, ...words];
  return { args: [...command, ...ordered], env: variables };
}

const isFormerCommand = (name: string): boolean => Object.hasOwn(formerCommands, name);

/** Returns the current arguments for a legacy flag. A flag that maps to an environment variable is set in `variables` instead. */
function translateFlag(
  flag: ParsedFlag,
  rule: FormerFlag | undefined,
  variables: NodeJS.ProcessEnv,
): readonly string[] {
  const { name, value } = flag;
  if (rule === undefined) return flag.words;
  if ("because" in rule) {
    if (value !== undefined && value === rule.except) return [];
    throw removedFeatureError(name, rule);
  }
  if ("isDefault" in rule) return [];
  if (value === undefined) throw new DekuperError("USAGE", `${name} needs a value.`);
  if ("flag" in rule) return [rule.flag, value];
  variables[rule.variable] = value;
  return [];
}

/** Throws `USAGE` with the replacement commands if `word` is a removed command group, such as `task`. */
function refuseFormerGroup(word: string | undefined, program: Command): void {
  if (program.commands.some((command) => command.name() === word)) return;
  const members = Object.entries(formerCommands).filter(([name]) => name.startsWith(`${word} `));
  const equals = members.flatMap(([, former]) => ("runs" in former ? [former.runs?.split(" -")[0]] : []));
  if (equals.length === 0) return;
  throw new DekuperError("USAGE", `The group \`${word}\` is gone.`, {
    hint: `Use ${equals.join(", ")}. \`dekuper --help\` lists all commands.`,
  });
}

function removedFeatureError(what: string, { because, hint }: RemovedFeature): DekuperError {
  return new DekuperError("USAGE", `${what} is gone: ${because}.`, { hint });
}

/** Returns the names of all current and legacy flags that take a value. */
function flagsWithValue(program: Command): ReadonlySet<string> {
  const present = (command: Command): string[] => [
    ...command.options.flatMap(({ required, long }) => (required && long !== undefined ? [long] : [])),
    ...command.commands.flatMap(present),
  ];
  const former = Object.values(formerCommands)
    .flatMap((command) => ("flags" in command ? Object.entries(command.flags ?? {}) : []))
    .concat(Object.entries(formerGlobalFlags));
  return new Set([
    ...present(program),
    ...former.flatMap(([name, { hasValue }]) => (hasValue ? [name] : [])),
  ]);
}

/** Separates positional arguments from flags. `rest` holds the arguments after `--`. */
function splitOperandsAndFlags(
  args: readonly string[],
  withValue: ReadonlySet<string>,
): { operands: string[]; flags: ParsedFlag[]; rest: string[] } {
  const operands: string[] = [];
  const flags: ParsedFlag[] = [];
  const rest = [...args];
  for (let word = rest.shift(); word !== undefined && word !== "--"; word = rest.shift()) {
    const [, name, attached] = /^(-[^=]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (name === undefined) {
      operands.push(word);
      continue;
    }
    const values = rest.splice(0, attached === undefined && withValue.has(name) ? 1 : 0);
    // `--kubeconfig` is the only legacy flag that takes several values.
    while (name === "--kubeconfig" && rest[0]?.startsWith("-") === false) values.push(...rest.splice(0, 1));
    flags.push({ name, value: attached ?? values[0], words: [word, ...values] });
  }
  return { operands, flags, rest };
}
