/**
 * Turns the lines of a list into the commands of its jobs.
 *
 * Lists are often cut from shell scripts, in which some lines only prepare the others. Each job has a shell and a copy of the
 * project to itself, so such a line would do nothing as a job, and the others would silently run without it. It is therefore
 * put before each later job, or, if that would not do what the script means, the list is refused by the line's number.
 */

import { DekuperError, type TaskFile } from "@dekuper/protocol";
import { normalizePath } from "../../base/paths.ts";
import { lastingAssignmentsOf, type Statement, statementsIn } from "../../base/shell-statements.ts";
import { parseShell } from "../../base/shell-syntax.ts";
import { MAX_COMMAND_LENGTH } from "../../command/command-text.ts";
import { takesListedArguments } from "../../command/task-command.ts";
import { OUTPUT_OPTION } from "../typed-paths.ts";
import { type Effect, effectsOf } from "./effects.ts";
import { Preamble } from "./preamble.ts";

/** A list as a file's text, or with one command in each item. */
export type ListSource = string | readonly string[];

interface Line extends Statement {
  readonly effects: ReadonlySet<Effect>;
  /** See `RANKS`. */
  readonly rank: number;
}

/**
 * How much like a job's own work an effect is. The lines with a list's highest rank are its jobs: beside a training, `cp` only
 * prepares, but a list may also consist of copies. A line of rank 0 is never a job.
 */
const RANKS: Readonly<Record<Effect, number>> = {
  ...{ state: 0, machine: 0, alias: 0, control: 0 },
  ...{ source: 1, folder: 1, install: 1 },
  ...{ download: 2, write: 2, files: 2, message: 2 },
  program: 3,
};

/** Enough for the longest list, with 1,600 characters in each command. */
export const MAX_LIST_MIB = 16;
const EXCERPT_LENGTH = 48;
const AS_JOB = "If it is a job of its own, put it in parentheses.";
const JOIN = "Each job has its own copy of the project. Join the lines that belong together with &&.";

/** Why a line with one of these effects cannot be repeated in each job, and what to do instead. */
const UNREPEATABLE: readonly (readonly [Effect, problem: string, hint: string])[] = [
  [
    "machine",
    "loads an environment that only your machine has",
    "Remove it. Each job gets the project's packages.",
  ],
  ["alias", "defines an alias, which scripts do not expand", "Use a function or a variable."],
  [
    "install",
    "installs packages for the other lines",
    `Move it to --setup, or use --with PACKAGE. ${AS_JOB}`,
  ],
  ["download", "downloads or logs in for the other lines", `Move it to --setup, or use --input. ${AS_JOB}`],
];

function refusal(
  { line, text }: Pick<Statement, "line" | "text">,
  problem: string,
  hint: string,
): DekuperError {
  const [first = ""] = text.slice(0, EXCERPT_LENGTH).split("\n");
  const excerpt = first.length < text.length ? `${first.trimEnd()}…` : first;
  return new DekuperError("USAGE", `Line ${line} of the list ${problem}: ${excerpt}`, {
    details: { line },
    hint,
  });
}

function requireShort(line: Pick<Statement, "line" | "text">, command = line.text): string {
  if (command.length <= MAX_COMMAND_LENGTH) return command;
  const [has, most] = [command.length, MAX_COMMAND_LENGTH].map((count) => count.toLocaleString("en-US"));
  const counted = command === line.text ? "" : " with the lines that prepare it";
  throw refusal(
    line,
    `is too long${counted} (${has} characters, and the limit is ${most})`,
    "Move its text into a file of the project, and name that file in the line.",
  );
}

/** Splits a list into lines, of which a block is one. Throws `USAGE` for one that is too long, or no whole command. */
function statementsOf(source: ListSource): Statement[] {
  const isFile = typeof source === "string";
  const text = isFile ? source.replace(/\r\n?/g, "\n") : "";
  for (const [at, line] of (isFile ? text.split("\n") : source).entries())
    requireShort({ line: at + 1, text: line });
  const statements = isFile
    ? statementsIn(text).map(joinContinuedLines)
    : source.map((item, at) => {
        const parts = statementsIn(item);
        const fault = parts.find((part) => part.fault)?.fault;
        return { text: item, line: at + 1, steps: parts.flatMap(({ steps }) => steps), fault };
      });
  const broken = statements.find(({ fault }) => fault !== undefined);
  if (broken === undefined) return statements;
  throw broken.fault === "unclosed"
    ? refusal(broken, "opens a quote or a block that does not end", "Close it, as a shell would need it.")
    : refusal(broken, "closes a block that has not begun", "Put a whole loop or condition into one command.");
}

/** A block keeps its line breaks, because a backslash in its comments or here-documents continues nothing. */
function joinContinuedLines(statement: Statement): Statement {
  const text = `${statement.text}\n`.replace(/\\[\s\S]/g, (pair) => (pair === "\\\n" ? "" : pair)).trim();
  return text.includes("\n") ? statement : { ...statement, text };
}

function withEffects(statements: readonly Statement[]): Line[] {
  const functions = new Map<string, readonly Effect[]>();
  return statements.map((statement) => {
    const effects = new Set<Effect>();
    for (const step of statement.steps) {
      const own = effectsOf(step, functions);
      const { within } = step;
      if (within !== undefined)
        functions.set(within, [...new Set([...(functions.get(within) ?? []), ...own])]);
      for (const effect of within === undefined ? own : (["state"] as const)) effects.add(effect);
    }
    // By itself, a line such as `exit 3` or `true` prepares nothing.
    const isBare = [...effects].every((effect) => effect === "control");
    const rank = isBare ? RANKS.message : Math.max(...[...effects].map((effect) => RANKS[effect]));
    return { ...statement, effects, rank };
  });
}

/**
 * Returns the command of each job of a list, or its arguments if `file` has `$SWEEP_ARGS` after a program. Throws `USAGE`, with a line's number, if the list cannot be split into jobs.
 *
 * @example
 * jobCommandsOf("arch=mixer\npython train.py --arch $arch\n"); // ["arch=mixer; python train.py --arch $arch"]
 */
export function jobCommandsOf(source: ListSource, file?: TaskFile): string[] {
  const statements = statementsOf(source);
  if (file !== undefined && takesListedArguments(file)) return statements.map(requireArguments);
  const lines = withEffects(statements);
  const top = lines.reduce((most, { rank }) => Math.max(most, rank), 1);
  const lastJob = lines.findLastIndex(({ rank }) => rank === top);
  if (lastJob < 0 && lines[0] !== undefined)
    throw refusal(lines[0], "only prepares, and no line is a job", "Add the commands to run.");

  const preamble = new Preamble();
  const traces = new Traces();
  const jobs: string[] = [];
  let size = 0;
  for (const [at, line] of lines.entries()) {
    const isScript = !preamble.isEmpty || (typeof source === "string" && source.startsWith("#!"));
    if (isScript && /^exit( 0)?$/.test(line.text)) break;
    const role = roleOf(line, { top, isScript, followsJob: jobs.length > 0, precedesJob: at < lastJob });
    if (role === "skipped") continue;
    traces.requireIndependent(line);
    if (role === "preparation") {
      // The pod has the folder already if git ignores it, and there a failed step fails the job.
      preamble.add({ ...line, text: line.text.replace(/^mkdir (?!-)/, "mkdir -p ") });
    } else {
      traces.note(line);
      jobs.push(requireShort(line, preamble.before(line.text)));
      size += jobs.at(-1)?.length ?? 0;
    }
    if (role === "preparation") requireShort(line, preamble.before(""));
    if (size > MAX_LIST_MIB * 2 ** 20)
      throw refusal(line, `takes its commands past ${MAX_LIST_MIB} MiB`, "Split the list.");
  }
  return jobs;
}

interface Position {
  /** The list's highest rank. */
  readonly top: number;
  /** True if the list has shown that it is a shell script. */
  readonly isScript: boolean;
  readonly followsJob: boolean;
  readonly precedesJob: boolean;
}

function roleOf(line: Line, position: Position): "job" | "preparation" | "skipped" {
  const { text, effects, rank } = line;
  const { top, isScript, followsJob, precedesJob } = position;
  if (text.startsWith("-"))
    throw refusal(
      line,
      "begins with an option",
      "End the line before it with a backslash, and put no comment between them.",
    );
  if (text === "wait" && followsJob) return "skipped";
  if (rank === top) return "job";
  if ([...effects].every((effect) => effect === "message" || effect === "control"))
    return isScript && effects.has("message") ? "skipped" : "job";
  if (effects.has("files") && followsJob)
    throw refusal(line, "changes files after a job", `${JOIN} ${AS_JOB}`);
  if (!precedesJob) return rank === 0 ? "skipped" : "job";

  const [, problem, hint = ""] = UNREPEATABLE.find(([effect]) => effects.has(effect)) ?? [];
  if (problem !== undefined) throw refusal(line, problem, hint);
  const isDefinition = line.steps.some(({ within }) => within !== undefined);
  if (
    !isDefinition &&
    parseShell(text).expansions.some((one) => /^\$\{?(\d|BASH_SOURCE)(?!:?[-=])/.test(one))
  )
    throw refusal(
      line,
      "reads a script's path or arguments, but a job has neither",
      "Write the value in its place.",
    );
  return "preparation";
}

/** What earlier jobs leave behind in a script, and what a later job therefore lacks in a list. */
class Traces {
  /** The line of the job that has set each variable last, and of the one that has written each file. */
  readonly #variables = new Map<string, number>();
  readonly #files = new Map<string, number>();

  note(job: Line): void {
    for (const name of variablesSetBy(job)) this.#variables.set(name, job.line);
    for (const path of filesWrittenBy(job)) this.#files.set(path, job.line);
  }

  requireIndependent(line: Line): void {
    for (const name of variablesSetBy(line)) this.#variables.delete(name);
    const read = this.#variables.size === 0 ? [] : parseShell(line.text).expansions;
    for (const name of read.map((one) => /\w+/.exec(one)?.[0] ?? "")) {
      const setter = this.#variables.get(name);
      if (setter !== undefined)
        throw refusal(
          line,
          `reads $${name}, which the job in line ${setter} sets`,
          "Set it in a line of its own.",
        );
    }
    const own = filesWrittenBy(line);
    for (const { words } of this.#files.size === 0 ? [] : line.steps)
      for (const [at, word] of words.entries()) {
        const [, option = words[at - 1] ?? "", value = ""] = /^(?:([\w.-]+)=)?(.*)$/s.exec(word) ?? [];
        const path = normalizePath(value);
        const writer = own.includes(path) || OUTPUT_OPTION.test(option) ? undefined : this.#files.get(path);
        if (writer !== undefined)
          throw refusal(line, `reads a file that the job in line ${writer} writes`, JOIN);
      }
  }
}

const variablesSetBy = ({ steps }: Line): string[] =>
  steps
    .filter(({ within }) => within === undefined)
    .flatMap(lastingAssignmentsOf)
    .map((assignment) => assignment.replace(/\W.*/s, ""));

/** A name without an extension, as in `> eval`, may also be another line's subcommand. */
const filesWrittenBy = ({ steps }: Line): string[] =>
  steps
    .flatMap(({ words, writes }) => [...writes, ...(words[0] === "tee" ? words.slice(1) : [])])
    .filter((path) => /[./]/.test(path) && !path.includes("$"))
    .map(normalizePath);

/** Matches the lines that cannot be a program's arguments. `lr=0.1` can, and so can `export --format onnx`. */
const SHELL_LINE =
  /^(export \w+=|(cd|source|\.|mkdir|module load|conda activate|pip3? install) |set [-+][euxo])/;

function requireArguments(line: Statement): string {
  if (!SHELL_LINE.test(line.text)) return requireShort(line);
  throw refusal(
    line,
    "is meant for a shell, but would become arguments in place of $SWEEP_ARGS",
    "Move it into the task's command.",
  );
}
