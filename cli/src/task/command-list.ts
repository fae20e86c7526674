/** `--commands FILE`: reads a list of unrelated command lines, and finds the task that all its jobs share. */

import { createReadStream } from "node:fs";
import { parse } from "node:path";
import { trialsOf } from "@dekuper/client/internal/tasks";
import { hasSweepPlaceholder, SCRIPT_EXTENSION } from "@dekuper/project/command";
import { DekuperError, decodeFile } from "@dekuper/protocol";
import type { CommandContext } from "../context/context.ts";
import { findTask, taskForCommand } from "./find-task.ts";

/** Enough for the longest list, with 1,600 characters in each line. */
const MAX_LIST_MIB = 16;

/** Returns the commands in a list's text. As in a script, `#` starts a comment line, and a final `\` continues a line. */
export function commandsIn(text: string): string[] {
  const commands: string[] = [];
  let begun = "";
  for (const line of `${text}\n`.split(/\r\n?|\n/)) {
    if (begun === "" && line.trimStart().startsWith("#")) continue;
    const isContinued = /(?<!\\)(\\\\)*\\$/.test(line);
    begun += isContinued ? line.slice(0, -1) : line;
    if (isContinued) continue;
    if (begun.trim() !== "") commands.push(begun.trim());
    begun = "";
  }
  return commands;
}

async function readList({ out }: Pick<CommandContext, "out">, path: string): Promise<string> {
  const chunks: Buffer[] = [];
  let size = 0;
  try {
    for await (const chunk of path === "-" ? out.streams.stdin : createReadStream(path)) {
      size += chunk.length;
      if (size > MAX_LIST_MIB * 2 ** 20) break;
      chunks.push(chunk);
    }
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    throw new DekuperError("USAGE", `--commands: ${path} cannot be read (${code}).`, {
      hint: "Name a text file with one command in each line.",
      cause,
    });
  }
  if (size <= MAX_LIST_MIB * 2 ** 20) return decodeFile(Buffer.concat(chunks), path, "USAGE");
  throw new DekuperError("USAGE", `--commands: ${path} is larger than ${MAX_LIST_MIB} MiB.`);
}

/**
 * Reads the list at `path`, and returns a `findTask` for it. Without arguments, the task is inferred from all lines, and
 * named after the list.
 */
export async function findListedTask(
  context: Pick<CommandContext, "out">,
  path: string,
): Promise<typeof findTask> {
  const commands = commandsIn(await readList(context, path));
  trialsOf({ commands });
  const name = /^(-$|\/dev\/|\/proc\/)/.test(path) ? "jobs" : parse(path).name;
  return async (words, options, here = process.cwd()) => {
    if (words.length === 0) return taskForCommand(commands, { ...options, name, isList: true }, here);
    const task = await findTask(words, options, here);
    if (task.arguments !== undefined)
      throw new DekuperError(
        "USAGE",
        "--commands has the whole commands, so no arguments can follow the task file.",
        {
          hint: "Write them into each line, or beside $SWEEP_ARGS in the task's command.",
        },
      );
    const isTyped = task.inference !== undefined || SCRIPT_EXTENSION.test(words[0] ?? "");
    if (!isTyped) return { ...task, commands };
    if (task.array === undefined && task.file && hasSweepPlaceholder(task.file)) return { ...task, commands };
    throw new DekuperError("USAGE", "--commands has the commands, so it goes alone or with a task file.", {
      hint: "To pass each line as arguments, say where: -- python eval.py '$SWEEP_ARGS'",
    });
  };
}
