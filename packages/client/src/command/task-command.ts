import { DekuperError, isListOfLines, type TaskFile, templates } from "@dekuper/protocol";
import { scriptCommand, shebangOf } from "./interpreter.ts";
import { shellQuoted } from "./shell-syntax.ts";

/** A task's command in its three forms. */
export interface TaskCommand {
  /** For the spec. */
  readonly words: readonly string[];
  /** As its author wrote it. */
  readonly text: string;
  /** The script that `words` runs. Undefined for a list of arguments. */
  readonly script?: string;
}

type WithCommand = Pick<TaskFile, "command" | "template" | "onRestart">;

const PLACE = /"\$ON_RESTART"|\$ON_RESTART\b|\$\{ON_RESTART\}/g;
/** After a pipe, a comment, a block or a document, added words would not reach the program. */
const CLOSED_END = /(?:^|\s)#|(?<!\|)\|(?!\|)|(?:[;&)}]|\b(?:done|fi|esac|EOF|wait))$/;

/** Returns the command of a task file or its template, or undefined if neither has one. */
export function commandOf(file: WithCommand): TaskCommand | undefined {
  const command = file.command ?? templates[file.template ?? "container"].command;
  if (command === undefined) return undefined;
  return file.onRestart === undefined
    ? formsOf(command)
    : { ...formsOf(placed(command, [], "")), text: formsOf(command).text };
}

/** Returns the words of the command with the arguments of `onRestart`. Throws `TASK_FILE_INVALID` if they have no place. */
export function restartCommandOf(file: WithCommand): readonly string[] | undefined {
  const { onRestart, command = templates[file.template ?? "container"].command } = file;
  if (onRestart === undefined || command === undefined) return undefined;
  const text = typeof onRestart === "string" ? onRestart.trim() : onRestart.map(shellQuoted).join(" ");
  const { script, words } = formsOf(command);
  if (script === undefined && typeof onRestart === "string" && /["'\\$]/.test(text))
    throw misplaced("a list of arguments, as `command` is one");
  const more = typeof onRestart === "string" ? text.split(/\s+/) : onRestart;
  if ([command].flat().some((part) => part.search(PLACE) >= 0))
    return formsOf(placed(command, more, text)).words;
  if (script === undefined) return [...words, ...more];
  const lastLine =
    script
      .trimEnd()
      .split("\n")
      .at(-1)
      ?.replace(/"[^"]*"|'[^']*'/g, "") ?? "";
  if (CLOSED_END.test(lastLine) || shebangOf(script)?.isShell === false)
    throw misplaced(
      "`$ON_RESTART` in `command`, as in `python3 train.py $ON_RESTART | tee log`, because arguments cannot follow its last line",
    );
  return scriptCommand(`${script.trimEnd()} ${text}`);
}

/** Replaces `$ON_RESTART`: by words in a list of arguments, and by text in a script. */
function placed(
  command: string | readonly string[],
  words: readonly string[],
  text: string,
): string | readonly string[] {
  if (typeof command === "string") return command.replace(PLACE, () => text);
  if (isListOfLines(command)) return command.map((line) => line.replace(PLACE, () => text));
  return command.flatMap((word) =>
    word.replace(PLACE, "") === "" && word !== "" ? words : word.replace(PLACE, () => text),
  );
}

const misplaced = (expected: string): DekuperError =>
  new DekuperError("TASK_FILE_INVALID", `onRestart: expected ${expected}.`, {
    details: { field: "onRestart", expected },
  });

function formsOf(command: string | readonly string[]): TaskCommand {
  if (typeof command === "string")
    return { words: scriptCommand(command), text: command.trimEnd(), script: command };
  if (!isListOfLines(command)) return { words: command, text: command.map(shellQuoted).join(" ") };
  const script = endingAtFailure(command).join("\n");
  return { words: scriptCommand(script), text: command.join("\n"), script };
}

function endingAtFailure(lines: readonly string[]): readonly string[] {
  const [first = "", ...rest] = lines;
  const interpreter = shebangOf(first);
  if (interpreter === undefined) return ["set -e", ...lines];
  const [shebang = "", ...more] = first.trimStart().split("\n");
  return interpreter.isShell ? [shebang, "set -e", ...more, ...rest] : lines;
}
