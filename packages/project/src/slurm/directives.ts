/** Reads the `#SBATCH` lines of a batch script, and the formats of their values, by the rules of sbatch(1). */

import { DekuperError, formatStopSignal, MAX_TRIALS, parseStopSignal } from "@dekuper/protocol";
import { type ParsedOptions, parseOptions, SBATCH_OPTIONS } from "./options.ts";

export interface Directives extends Omit<ParsedOptions, "rest"> {
  /** The numbers of the `#SBATCH` lines that sbatch skips, because they are indented or follow a command. */
  readonly skippedLines: readonly number[];
}

const DIRECTIVE_WORD = /#.*|(?:\\.?|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[^\s"'#\\])+|["']/g;
const QUOTED_OR_ESCAPED = /\\(.?)|"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'/g;

/** Throws `USAGE` for lines that sbatch would refuse too, and for a heterogeneous job. */
export function readDirectives(script: string): Directives {
  const words: string[] = [];
  const skippedLines: number[] = [];
  let isHeader = true;
  for (const [at, line] of script.split(/\r?\n/).entries()) {
    isHeader &&= /^\s*(#|$)/.test(line);
    if (isHeader && line.startsWith("#SBATCH")) words.push(...splitDirective(line, at + 1));
    else if (/^\s*#SBATCH\s/.test(line)) skippedLines.push(at + 1);
  }
  if (words.some((word) => /^(hetjob|packjob)$/i.test(word)))
    throw directiveError("hetjob: heterogeneous jobs are not supported, because all workers are alike.");
  const { rest, ...options } = parseOptions(words, SBATCH_OPTIONS);
  if (rest.length > 0) throw directiveError(`${JSON.stringify(rest[0])}: expected an option.`);
  return { ...options, skippedLines };
}

function splitDirective(line: string, number: number): string[] {
  const words = (line.slice("#SBATCH".length).match(DIRECTIVE_WORD) ?? []).filter((word) => word[0] !== "#");
  if (words.some((word) => /^["']$/.test(word)))
    throw directiveError(`in line ${number} has an unmatched quote.`);
  return words.map((word) =>
    word.replace(
      QUOTED_OR_ESCAPED,
      (_, escaped, double, single) => escaped ?? (double ?? single).replace(/\\(.)/g, "$1"),
    ),
  );
}

export const directiveError = (problem: string, hint = "Correct that line of the script."): DekuperError =>
  new DekuperError("USAGE", `#SBATCH ${problem}`, { hint });

export const invalidValueError = (option: string, value: string, expected: string): DekuperError =>
  directiveError(`--${option}: got ${JSON.stringify(value)}, expected ${expected}.`);

/** Returns a time limit in whole minutes, or 0 for none. */
export function parseMinutes(value: string): number {
  if (/^(-1|infinite|unlimited)$/i.test(value)) return 0;
  const [, days, clock] = /^(?:(\d+)-)?(\d+(?::\d+){0,2})$/.exec(value) ?? [];
  if (clock === undefined) throw invalidValueError("time", value, "a time such as 30, 2:00:00 or 1-12");
  const fields = clock.split(":").map(Number);
  const [hours = 0, minutes = 0, seconds = 0] =
    days === undefined && fields.length < 3 ? [0, ...fields] : fields;
  return (Number(days ?? 0) * 24 + hours) * 60 + minutes + Math.ceil(seconds / 60);
}

/** Returns a size in MiB. Slurm's units are binary. */
export function parseSize(option: string, value: string): number {
  const [, amount, unit = "M"] = /^(\d+)(?:([KMGT])B?)?$/.exec(value.toUpperCase()) ?? [];
  if (amount === undefined) throw invalidValueError(option, value, "a size such as 4000 or 32G");
  return Math.ceil(Number(amount) * 1024 ** ("KMGT".indexOf(unit) - 1));
}

/** Slurm sends `--signal` this long before the time limit, unless the option has a time. */
const DEFAULT_SIGNAL_LEAD_SECONDS = 60;

/**
 * Returns `--signal=[{R|B}:]SIGNAL[@SECONDS]` as a task's `signal`, or undefined if no task may choose that signal, as with
 * KILL. `R` concerns only Slurm's reservations.
 */
export function signalOfDirective(value: string): string | undefined {
  const [, flags = "", name, seconds = DEFAULT_SIGNAL_LEAD_SECONDS] =
    /^(?:([RB]{1,2}):)?(\w+)(?:@(\d+))?$/i.exec(value) ?? [];
  try {
    return formatStopSignal(parseStopSignal(`${/b/i.test(flags) ? "B:" : ""}${name}@${seconds}`));
  } catch {
    return undefined;
  }
}

export interface JobArray {
  /** In ascending order. */
  readonly indexes: readonly number[];
  readonly step: number;
  /** How many of its jobs may run at once. */
  readonly maxParallel: number | undefined;
}

/** Slurm's largest possible index. */
const MAX_ARRAY_INDEX = 4_000_000;

const formatCount = (count: number): string => count.toLocaleString("en-US");

export function parseArray(value: string): JobArray {
  const [, ranges = "", limit] = /^\[?([\d,:-]+)\]?(?:%(\d+))?$/.exec(value) ?? [];
  const indexes = new Set<number>();
  for (const range of ranges.split(",")) {
    const [, first, last = first, step = "1"] = /^(\d+)(?:-(\d+)(?::([1-9]\d*))?)?$/.exec(range) ?? [];
    if (Number(last) > MAX_ARRAY_INDEX)
      throw invalidValueError(
        "array",
        value,
        `at most ${formatCount(MAX_TRIALS)} jobs, with indexes up to ${formatCount(MAX_ARRAY_INDEX)}`,
      );
    if (!(Number(first) <= Number(last)))
      throw invalidValueError("array", value, "indexes such as 0-15, 1,3,5, 0-15:4 or 0-15%2");
    for (let index = Number(first); index <= Number(last); index += Number(step)) indexes.add(index);
  }
  return {
    indexes: [...indexes].sort((one, other) => one - other),
    step: Number(/^[\d-]+:(\d+)$/.exec(ranges)?.[1] ?? 1),
    maxParallel: Number(limit) || undefined,
  };
}

export const ARRAY_INDEX_VARIABLE = "SLURM_ARRAY_TASK_ID";

/** Returns an array as an argument of a sweep. Throws `USAGE` if it is too large for one. */
export function sweepOfArray({ indexes }: JobArray): string {
  if (indexes.length <= MAX_TRIALS) return `${ARRAY_INDEX_VARIABLE}=${indexes.join(",")}`;
  throw directiveError(
    `--array has ${formatCount(indexes.length)} jobs, but a sweep has at most ${formatCount(MAX_TRIALS)}.`,
    `Run a part of it with --sweep ${ARRAY_INDEX_VARIABLE}=${indexes.slice(0, 3).join(",")}`,
  );
}
