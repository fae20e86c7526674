/** `--commands FILE`: reads a list of commands, and finds the task that all its jobs share. */

import { createReadStream } from "node:fs";
import { parse } from "node:path";
import { trialsOf } from "@dekuper/client/internal/tasks";
import { readTaskFile } from "@dekuper/client/node";
import { hasSweepPlaceholder, jobCommandsOf, MAX_LIST_MIB, SCRIPT_EXTENSION } from "@dekuper/project/command";
import { DekuperError, decodeFile, type TaskFile } from "@dekuper/protocol";
import type { CommandContext } from "../context/context.ts";
import { findTask, taskForCommand } from "./find-task.ts";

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
  const text = await readList(context, path);
  const commandsFor = (file?: TaskFile): string[] => {
    const commands = jobCommandsOf(text, file);
    trialsOf({ commands, isSplit: true });
    return commands;
  };
  const name = /^(-$|\/dev\/|\/proc\/)/.test(path) ? "jobs" : parse(path).name;
  return async (words, options, here = process.cwd()) => {
    if (words.length === 0) return taskForCommand(commandsFor(), { ...options, name, isList: true }, here);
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
    // The launch reports what is wrong with the file, after flags such as --duration have completed it.
    const file = task.file ?? (await readTaskFile(task.path, { duration: "1h" }).catch(() => undefined));
    if (!isTyped) return { ...task, commands: commandsFor(file) };
    if (task.array === undefined && file && hasSweepPlaceholder(file))
      return { ...task, commands: commandsFor(file) };
    throw new DekuperError("USAGE", "--commands has the commands, so it goes alone or with a task file.", {
      hint: "To pass each line as arguments, say where: -- python eval.py '$SWEEP_ARGS'",
    });
  };
}
