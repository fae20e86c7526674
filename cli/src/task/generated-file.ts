/**
 * Reads and writes the task files that the CLI generates, such as `train.task.yaml`. The first line holds a checksum of
 * the rest. While the checksum matches, each run regenerates the file; once the user has edited it, it is never
 * overwritten.
 */

import { createHash } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { basename, dirname, isAbsolute, relative, resolve } from "node:path";
import { readSettingsFile } from "@dekuper/client/node/internal/storage";
import { DekuperError, isRemote, parseTaskFile, type TaskFile } from "@dekuper/protocol";
import { stringify } from "yaml";
import type { ResolvedTask } from "./task-flags.ts";

const CHECKSUM_HEADER = /^# Made by .*, anew at each run until you edit it \(([0-9a-f]{8})\)\.\n/;

const checksumOf = (text: string): string => createHash("sha256").update(text).digest("hex").slice(0, 8);

function taskToYaml({ inferred: _, translated: __, flagWarnings: ___, ...file }: TaskFile): string {
  const { name, template, image, setup, command, inputs, network, resources, ...rest } = file;
  const short = inputs?.map(({ from, ...more }) =>
    Object.keys(more).length === 0 ? from : { from, ...more, ...(more.to === "" && { to: "." }) },
  );
  const ordered = { name, template, image, setup, command, inputs: short, network, resources, ...rest };
  return stringify(ordered, { lineWidth: 0 });
}

/** Renders a task as YAML under a checksum header. `maker` is the command that the header names as the file's source. */
export function renderGeneratedTaskFile(file: TaskFile, maker: string): string {
  const body = taskToYaml(file);
  const by = maker.replace(/\p{Cc}/gu, " ");
  return `# Made by \`${by}\`, anew at each run until you edit it (${checksumOf(body)}).\n${body}`;
}

/** Reads a generated task file, or returns undefined if it does not exist. A wrong or missing checksum marks it as edited. */
export async function readGeneratedTaskFile(
  path: string,
): Promise<{ readonly text: string; readonly file: TaskFile; readonly isEdited: boolean } | undefined> {
  const read = await readSettingsFile(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT") throw error;
  });
  if (read === undefined) return undefined;
  const text = read.replaceAll("\r\n", "\n"); // git may check the file out with CRLF line endings
  return { text, file: parseTaskFile(read, basename(path)), isEdited: !isUneditedTaskFile(text) };
}

export function isUneditedTaskFile(read: string): boolean {
  const text = read.replaceAll("\r\n", "\n");
  const [header = "", checksum] = CHECKSUM_HEADER.exec(text) ?? [];
  return checksum === checksumOf(text.slice(header.length));
}

/**
 * Writes the task file if it is new or has changed. Call this after the launch, to save only settings that a provider
 * accepted.
 */
export async function saveTask(
  { path, text, isNew, approveSaved }: ResolvedTask,
  note: (line: string) => void,
): Promise<void> {
  // Check again for edits: the user may have changed the file while the confirmation prompt was open.
  if (text === undefined || (await readGeneratedTaskFile(path).catch(() => ({ isEdited: true })))?.isEdited)
    return;
  const isSaved = await writeFile(path, text).then(
    () => true,
    () => false, // ignore the error: the run is already paid for, and does not need the file
  );
  if (isSaved) await approveSaved?.().catch(() => undefined); // the next run then asks
  if (isNew && isSaved) note(`Saved ${path}. Edit it to change how the task runs.`);
}

/**
 * Implements `--save`: writes a task to a new file that is never regenerated. `from` is the original task file, to which
 * the input paths are relative.
 */
export async function saveTaskAs(path: string, file: TaskFile, from: string): Promise<void> {
  const moved = (named: string): string =>
    isRemote(named) || isAbsolute(named) || /^~(?:$|[/\\])/.test(named)
      ? named
      : relative(dirname(resolve(path)), resolve(dirname(from), named)) || ".";
  if (file.translated || (file.inferred === undefined && dirname(resolve(path)) !== dirname(resolve(from))))
    throw new DekuperError("USAGE", "--save goes with a script or a command.", {
      hint: `Copy ${from} instead.`,
    });
  const inputs = file.inputs?.map((input) => {
    const source = moved(input.from);
    return source === input.from
      ? input
      : { ...input, from: source, to: input.to ?? input.from.replace(/^\.$/, "") };
  });
  await writeFile(path, taskToYaml({ ...file, ...(inputs && { inputs }) }), { flag: "wx" }).catch(
    (cause: NodeJS.ErrnoException) => {
      const why = cause.code === "EEXIST" ? "exists already" : `cannot be written: ${cause.code}`;
      throw new DekuperError("USAGE", `--save: ${path} ${why}.`, { hint: "Give another name.", cause });
    },
  );
}
