/**
 * Turns the `command` of a task file (a script, a list of lines or a list of arguments) into the argument list that a pod
 * executes. Restarts, sweeps and the command line add arguments, either at a placeholder (`$ON_RESTART`, `$SWEEP_ARGS`) or at the
 * end. Where appended arguments would miss the user's program, such as after a pipe, the placeholder is required.
 */

import {
  DekuperError,
  isListOfLines,
  type Message,
  msg,
  shellQuote,
  subject,
  type TaskFile,
  templates,
} from "@dekuper/protocol";
import { argumentsOf, parseShell, type SimpleCommand } from "../base/shell-syntax.ts";
import { quotedArgument } from "./command-text.ts";
import { scriptCommand, shebangOf } from "./interpreter.ts";

/** A task's command in its three forms. */
export interface TaskCommand {
  /** The argument list that goes into the spec. */
  readonly words: readonly string[];
  /** The command as its author wrote it. */
  readonly text: string;
  /** The script that `words` runs. Undefined for a list of arguments. */
  readonly script?: string;
}

type CommandFields = Pick<TaskFile, "command" | "template" | "onRestart">;

const RESTART_PLACEHOLDER = /"\$ON_RESTART"|\$ON_RESTART\b|\$\{ON_RESTART\}/g;
const SWEEP_PLACEHOLDER = /(["'])\$SWEEP_ARGS\1|\$SWEEP_ARGS\b|\$\{SWEEP_ARGS\}/g;
const SWEEP_VARIABLE = "$SWEEP_ARGS";
/** Commands that prepare or follow the training step in a script, and would receive appended arguments by mistake. */
const SHELL_UTILITY =
  /^(echo|printf|cp|mv|rm|ln|ls|cat|tee|tar|zip|unzip|touch|mkdir|chmod|rsync|sleep|true|exit|date|du|pwd|aws|git|curl|wget|nvidia-smi|cd|set|unset|export|source|\.|trap|ulimit|umask|test|\[\[?|fi|done|\}|(\S*python\S* -m |uv )?pip3?|uv sync|\w+ activate)( |$)/;
/** Matches a last line to which arguments cannot be appended: it has a pipe or a comment, or closes a block or heredoc. */
const NON_APPENDABLE_LINE = /(?:^|\s)#|(?<!\|)\|(?!\|)|(?:[;&)}]|\b(?:done|fi|esac|EOF|wait))$/;

/** Returns the command of a task file or its template, or undefined if neither has one. */
export function commandOf(file: CommandFields): TaskCommand | undefined {
  const command = file.command ?? templates[file.template ?? "container"].command;
  if (command === undefined) return undefined;
  return file.onRestart === undefined
    ? toTaskCommand(command)
    : { ...toTaskCommand(fillPlaceholder(command, [], "")), text: toTaskCommand(command).text };
}

/** Returns the command with the `onRestart` arguments added. Throws `TASK_FILE_INVALID` if there is nowhere to put them. */
export function restartCommandOf(file: CommandFields): readonly string[] | undefined {
  const { onRestart, command = templates[file.template ?? "container"].command } = file;
  if (onRestart === undefined || command === undefined) return undefined;
  const text = typeof onRestart === "string" ? onRestart.trim() : onRestart.map(shellQuote).join(" ");
  const { script, words } = toTaskCommand(command);
  if (script === undefined && typeof onRestart === "string" && /["'\\$]/.test(text))
    throw onRestartError("a list of arguments, as `command` is one");
  const more = typeof onRestart === "string" ? text.split(/\s+/) : onRestart;
  if (hasPlaceholder(command, RESTART_PLACEHOLDER))
    return toTaskCommand(fillPlaceholder(command, more, text)).words;
  if (script === undefined) return [...words, ...more];
  if (!canAppendArguments(script))
    throw onRestartError(
      "`$ON_RESTART` in `command`, as in `python3 train.py $ON_RESTART | tee log`, because arguments cannot follow its last line",
    );
  return scriptCommand(`${script.trimEnd()} ${text}`);
}

/**
 * Adds arguments such as `optimizer.lr=0.1` to a task's command, in place of `$SWEEP_ARGS` or else at the end. Throws
 * `USAGE` if arguments at the end would not reach the user's program.
 */
export function withOverrides(file: TaskFile, words: readonly string[]): TaskFile {
  if (words.length === 0) return file;
  return withWords(file, words, words.map(shellQuote), msg`${subject("sweep", "--sweep: ")}${words[0]}`);
}

/** What a sweep does with a task that also gets typed arguments. */
export interface SweptNames {
  /** The variables that an argument may refer to, as in `--lr $lr`. */
  readonly variables?: readonly string[];
  /** True if overrides will follow the arguments, and so still need `$SWEEP_ARGS`. */
  readonly hasOverrides?: boolean;
}

/**
 * Adds the arguments that follow a task file on the command line, as `withOverrides` does. It also throws `USAGE` if the
 * command starts several programs and does not say which one is meant.
 */
export function withArguments(
  file: TaskFile,
  args: readonly string[],
  { variables = [], hasOverrides = false }: SweptNames = {},
): TaskFile {
  const command = commandOf({ ...file, onRestart: undefined });
  const isPlaced = hasSweepPlaceholder(file);
  const [first, second] = command?.script ? programsIn(file.translated?.commandText ?? command.script) : [];
  if (!isPlaced && second !== undefined)
    throw misplacedError(
      `The command runs \`${first}\` and then \`${second}\`, so ${args[0]} could be for either.`,
    );
  // The empty quotes hide an argument's own text from the search for placeholders.
  const quoted = args.map((one) =>
    quotedArgument(one, variables).replace(/\$(?=\{?(ON_RESTART|SWEEP_ARGS)\b)/g, "$$''"),
  );
  // Only a shell expands a variable, or removes those quotes.
  const needsShell =
    command?.script === undefined && quoted.some((one, at) => one !== shellQuote(args[at] ?? ""));
  const script = command?.words.map((word) => quotedArgument(word, ["ON_RESTART", "SWEEP_ARGS"])).join(" ");
  const rest = isPlaced && hasOverrides ? [SWEEP_VARIABLE] : [];
  const task = needsShell ? { ...file, command: script } : file;
  return withWords(task, [...args, ...rest], [...quoted, ...rest], shellQuote(args[0] ?? ""));
}

/** `quoted` has the words as shell text. `what` names them in an error. */
function withWords(
  file: TaskFile,
  words: readonly string[],
  quoted: readonly string[],
  what: Message,
): TaskFile {
  const { translated, command = templates[file.template ?? "container"].command ?? "" } = file;
  const text = quoted.join(" ");
  const { script, words: own } = toTaskCommand(command);
  const isPlaced = hasPlaceholder(command, SWEEP_PLACEHOLDER);
  if (!isPlaced && !takesArguments(script, own))
    throw misplacedError(msg`${what} would not reach the program at the end of the command.`);
  if (isPlaced && script !== undefined && !hasWorkingPlaceholder(script, text !== words.join(" ")))
    throw misplacedError(
      msg`${what} would not arrive as typed, because $SWEEP_ARGS is in a comment or a longer text.`,
    );
  const extended = (lines: string): string =>
    isPlaced ? lines.replace(SWEEP_PLACEHOLDER, () => text) : `${lines.trimEnd()} ${text}`;
  const extendedCommand = (): string | string[] => {
    if (typeof command === "string") return extended(command);
    if (isPlaced) return [...fillPlaceholder(command, words, text, SWEEP_PLACEHOLDER)];
    return script === undefined ? [...command, ...words] : command.with(-1, extended(command.at(-1) ?? ""));
  };
  return {
    ...file,
    command: extendedCommand(),
    ...(translated && { translated: { ...translated, commandText: extended(translated.commandText) } }),
  };
}

const misplacedError = (message: Message): DekuperError =>
  new DekuperError("USAGE", message, {
    hint: "Write $SWEEP_ARGS where it belongs, as in: python3 train.py $SWEEP_ARGS | tee log",
  });

/** Inside quotes or a here-document, the quotes of an argument would be mere characters. */
function hasWorkingPlaceholder(script: string, hasQuotes: boolean): boolean {
  const count = (text: string): number => text.match(SWEEP_PLACEHOLDER)?.length ?? 0;
  const inCode = count(script.replace(/(?<=^|\s)#[^\n'"]*$|^[ \t]*#.*/gm, ""));
  const words = parseShell(script).commands.flatMap((command) => command.words);
  const alone = words.filter(({ text }) => count(text) === 1 && text.replace(SWEEP_PLACEHOLDER, "") === "");
  return inCode > 0 && (!hasQuotes || alone.length >= inCode);
}

/** Returns the task for one line of a list. The line takes the place of `$SWEEP_ARGS`, or else of the whole command. */
export function withCommandLine(file: TaskFile, line: string): TaskFile {
  const { translated, command = "" } = file;
  const filled = (text: string): string =>
    hasSweepPlaceholder(file) ? text.replace(SWEEP_PLACEHOLDER, () => line) : line;
  const { script, text } = toTaskCommand(command);
  return {
    ...file,
    command: filled(script ?? text),
    isListed: true,
    ...(translated && { translated: { ...translated, commandText: filled(translated.commandText) } }),
  };
}

export const hasSweepPlaceholder = ({ command = "" }: TaskFile): boolean =>
  hasPlaceholder(command, SWEEP_PLACEHOLDER);

/** Tells whether the lines of a list would be arguments of the task's command, and no commands of their own. */
export function takesListedArguments(file: TaskFile): boolean {
  const { script, text } = toTaskCommand(file.command ?? "");
  const startsCommand = ({ words: [first] }: SimpleCommand): boolean =>
    first?.text.search(SWEEP_PLACEHOLDER) === 0;
  return hasSweepPlaceholder(file) && !topCommandsOf(script ?? text).some(startsCommand);
}

const topCommandsOf = (script: string): SimpleCommand[] =>
  parseShell(script).commands.filter(({ isNested, words }) => !isNested && words[0]);

const lineOf = (command: SimpleCommand): string =>
  argumentsOf(command)
    .map(({ text }) => text)
    .join(" ");

/** Returns the first two words of each command that may be the user's program. */
const programsIn = (script: string): string[] =>
  topCommandsOf(script)
    .map(lineOf)
    .filter((line) => line !== "" && !SHELL_UTILITY.test(line))
    .map((line) => line.split(" ", 2).join(" "));

/** Returns true if arguments appended to the command would reach the user's program. */
function takesArguments(script: string | undefined, words: readonly string[]): boolean {
  const isShellText = (line: string): boolean => /(^|[ /])(ba|da|z)?sh( -\w+)* -\w*c /.test(line);
  if (script === undefined) return !isShellText(words.join(" "));
  const probe = "\0";
  const commands = topCommandsOf(`${script.trimEnd()} ${probe}`);
  const last = commands.at(-1);
  const line = last ? lineOf(last) : "";
  return (
    canAppendArguments(script) &&
    line.endsWith(` ${probe}`) &&
    last?.words.at(-1)?.text === probe &&
    !isShellText(line) &&
    commands.at(-2)?.end !== "||" &&
    (!SHELL_UTILITY.test(line) || programsIn(script).length === 0)
  );
}

function canAppendArguments(script: string): boolean {
  const lastLine = script.trimEnd().split("\n").at(-1) ?? "";
  return (
    !NON_APPENDABLE_LINE.test(lastLine.replace(/"[^"]*"|'[^']*'/g, "")) &&
    shebangOf(script)?.isShell !== false
  );
}

const hasPlaceholder = (command: string | readonly string[], place: RegExp): boolean =>
  [command].flat().some((part) => part.search(place) >= 0);

/** Replaces a placeholder, `$ON_RESTART` by default, with `words` in an argument list or with `text` in a script. */
function fillPlaceholder(
  command: string | readonly string[],
  words: readonly string[],
  text: string,
  place = RESTART_PLACEHOLDER,
): string | readonly string[] {
  if (typeof command === "string") return command.replace(place, () => text);
  if (isListOfLines(command)) return command.map((line) => line.replace(place, () => text));
  return command.flatMap((word) =>
    word.replace(place, "") === "" && word !== "" ? words : word.replace(place, () => text),
  );
}

const onRestartError = (expected: string): DekuperError =>
  new DekuperError("TASK_FILE_INVALID", msg`${subject("onRestart")}expected ${expected}.`, {
    details: { field: "onRestart", expected },
  });

function toTaskCommand(command: string | readonly string[]): TaskCommand {
  if (typeof command === "string")
    return { words: scriptCommand(command), text: command.trimEnd(), script: command };
  if (!isListOfLines(command)) return { words: command, text: command.map(shellQuote).join(" ") };
  const script = withExitOnError(command).join("\n");
  return { words: scriptCommand(script), text: command.join("\n"), script };
}

function withExitOnError(lines: readonly string[]): readonly string[] {
  const [first = "", ...rest] = lines;
  const interpreter = shebangOf(first);
  if (interpreter === undefined) return ["set -e", ...lines];
  const [shebang = "", ...more] = first.trimStart().split("\n");
  return interpreter.isShell ? [shebang, "set -e", ...more, ...rest] : lines;
}
