import { isListOfLines, type TaskFile, templates } from "@dekuper/protocol";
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

/** Returns the command of a task file or its template, or undefined if neither has one. */
export function commandOf(file: Pick<TaskFile, "command" | "template">): TaskCommand | undefined {
  const command = file.command ?? templates[file.template ?? "container"].command;
  if (command === undefined) return undefined;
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
