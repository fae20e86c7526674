import { jobCommandsOf, withCommandLine, withOverrides } from "@dekuper/project/command";
import { DekuperError, MAX_TRIALS, msg, option, subject, type TaskFile } from "@dekuper/protocol";
import { holdsWrittenSecret, replaceValues, secretsIn } from "./env/inline-secrets.ts";
import { requireNoRoles } from "./roles.ts";
import { invalidSweepError, isOverride, parseSweep } from "./sweep-syntax.ts";

export { isOverride };

/** The variables and overrides of one trial. A job of a list has only its `command line`. */
export type TrialValues = Readonly<Record<string, string>>;

/** What varies between trials: arguments such as `lr=1e-3,1e-4`, or a list of unrelated command lines. */
export type SweepValues =
  | readonly string[]
  | {
      /** A command that only prepares the later ones, such as `cd sub`, is put before each of them, and is no job. */
      readonly commands: readonly string[];
      /** @internal Set if that has been done, so that each command is a job. */
      readonly isSplit?: boolean;
    };

/** Where the values of a list's job have its command. No variable or override can have this name. */
export const COMMAND_KEY = "command line";

export const formatCount = (count: number | bigint): string => count.toLocaleString("en-US");

/** Returns every combination of the values, in order, or one trial for each job of a list for `file`. Throws `USAGE`. */
export function trialsOf(values: SweepValues, file?: TaskFile): readonly TrialValues[] {
  if ("commands" in values) {
    requireCommands(values.commands);
    const commands = values.isSplit ? values.commands : jobCommandsOf(values.commands, file);
    return commands.map((line) => ({ [COMMAND_KEY]: line }));
  }
  const swept = values.map(parseSweep);
  requireDistinct(swept.map(({ name }) => name.replace(/^\++/, name.match(/[./@]/) ? "" : "+")));
  const count = swept.reduce((product, one) => product * one.count, 1n);
  if (count > MAX_TRIALS)
    throw invalidSweepError(
      `${formatCount(count)} trials`,
      `at most ${formatCount(MAX_TRIALS)}`,
      "Give fewer values, or let each trial loop over some of them.",
    );
  let trials: readonly TrialValues[] = [{}];
  for (const { name, build } of swept) {
    const choices = build();
    trials = trials.flatMap((trial) => choices.map((value) => ({ ...trial, [name]: value })));
  }
  return trials;
}

function requireCommands(commands: readonly string[]): void {
  const isBlank = commands.some((line) => line.trim() === "");
  if (!isBlank && commands.length > 0 && commands.length <= MAX_TRIALS) return;
  const got = isBlank ? "an empty command" : `${formatCount(commands.length)} commands`;
  throw new DekuperError(
    "USAGE",
    `The list has ${got}, but needs 1 to ${formatCount(MAX_TRIALS)} commands.`,
    {
      hint: "One command can do several things, as in: python a.py && python b.py",
    },
  );
}

function requireDistinct(names: readonly string[]): void {
  const repeated = names.find((name, at) => names.indexOf(name) < at);
  if (repeated !== undefined)
    throw invalidSweepError(
      `${repeated} twice`,
      "each name once",
      `List all its values together, as in ${repeated}=1,2,3,4`,
    );
}

/** Sorts a trial's values by how they reach its program. A list's command is neither. */
export function splitValues(values: TrialValues): Record<"variables" | "overrides", [string, string][]> {
  const entries = Object.entries(values).filter(([name]) => name !== COMMAND_KEY);
  return {
    variables: entries.filter(([name]) => !isOverride(name)),
    overrides: entries.filter(([name]) => isOverride(name)),
  };
}

/** Returns the task for one trial, numbered from 1. A swept `lr` sets `LR` if the file has that variable. Throws `USAGE`. */
export function taskOfTrial(file: TaskFile, number: number, values: TrialValues): TaskFile {
  requireNoRoles(file);
  const name = trialNameOf(file.name, number);
  const line = values[COMMAND_KEY];
  if (line !== undefined) return { ...withCommandLine(file, line), name };
  const nameIn = (item: string) => item.split("=")[0] ?? "";
  const own = Array.isArray(file.env) ? file.env.map(nameIn) : Object.keys(file.env ?? {});
  const { overrides, variables: written } = splitValues(values);
  const variables = written.map(([name, value]) => {
    const isAlike = (other: string): boolean => other.toLowerCase() === name.toLowerCase();
    return [own.includes(name) ? name : (own.find(isAlike) ?? name), value] as const;
  });
  requireDistinct(variables.map(([name]) => name));
  const swept = new Set(variables.map(([name]) => name));
  const fixed = file.translated?.expanded?.find((name) => swept.has(name));
  if (fixed !== undefined)
    throw new DekuperError(
      "USAGE",
      msg`${subject("sweep", "--sweep: ")}${fixed} is part of a path or of the image, which all trials share.`,
      {
        hint: msg`Start a run for each value, with --env ${fixed}=VALUE ${option("new")}.`,
      },
    );
  const env = Array.isArray(file.env)
    ? [
        ...file.env.filter((item) => !swept.has(nameIn(item))),
        ...variables.map(([name, value]) => `${name}=${value}`),
      ]
    : { ...file.env, ...Object.fromEntries(variables) };
  const task = withOverrides(
    file,
    overrides.map((override) => override.join("=")),
  );
  return { ...task, env, swept: [...swept], name };
}

/** Returns a trial's name, which leaves room for at least four digits within the limit on names. */
export const trialNameOf = (sweep: string, number: number): string =>
  `${sweep.slice(0, 62 - Math.max(4, `${number}`.length))}-${number}`;

/** What a trial's record says about its code: which version of its sweep's it is, and a digest of its files' listing. */
export interface TrialCode {
  readonly version: number;
  readonly listing: string;
}

export const formatTrialCode = ({ version, listing }: TrialCode): string => `${version}-${listing}`;

export function parseTrialCode(code = ""): TrialCode {
  const [version, listing = ""] = code.split("-");
  return { version: Number(version) || 1, listing };
}

export const MASKED_VALUE = "***";

/** Returns a trial's values with its secrets masked, for records and for display. */
export const maskTrialValues = (values: TrialValues): TrialValues =>
  Object.fromEntries(
    Object.entries(values).map(([name, value]) => {
      if (name === COMMAND_KEY) return [name, replaceValues(value, secretsIn(value), () => MASKED_VALUE)];
      const isSecret = isOverride(name)
        ? secretsIn(`${name}=${value}`).length > 0
        : holdsWrittenSecret(name, value);
      return [name, isSecret ? MASKED_VALUE : value];
    }),
  );

/** Formats a trial's values, as in `lr=1e-3 epochs=4`, or returns its command. */
export const describeTrial = (values: TrialValues): string =>
  values[COMMAND_KEY] ??
  Object.entries(values)
    .map(([name, value]) => `${name}=${value}`)
    .join(" ");
