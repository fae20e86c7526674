/** The task files that the command writes. It makes one anew at each run, until the user has edited it. */
import { createHash } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { basename, dirname, isAbsolute, relative, resolve } from "node:path";
import { readSettingsFile } from "@dekuper/client/node/internal";
import { DekuperError, isRemote, parseTaskFile, type TaskFile } from "@dekuper/protocol";
import { stringify } from "yaml";
import type { NamedTask } from "./task-flags.ts";

const HEADER = /^# Made by .*, anew at each run until you edit it \(([0-9a-f]{8})\)\.\n/;

const checksumOf = (text: string): string => createHash("sha256").update(text).digest("hex").slice(0, 8);

function yamlOf({ inferred: _, translated: __, ...file }: TaskFile): string {
  const { name, template, image, setup, command, inputs, network, resources, ...rest } = file;
  const short = inputs?.map(({ from, ...more }) =>
    Object.keys(more).length === 0 ? from : { from, ...more, ...(more.to === "" && { to: "." }) },
  );
  const ordered = { name, template, image, setup, command, inputs: short, network, resources, ...rest };
  return stringify(ordered, { lineWidth: 0 });
}

/** `maker`: the command that makes it. */
export function generatedText(file: TaskFile, maker: string): string {
  const body = yamlOf(file);
  const by = maker.replace(/\p{Cc}/gu, " ");
  return `# Made by \`${by}\`, anew at each run until you edit it (${checksumOf(body)}).\n${body}`;
}

/** Undefined if there is none. A file without a checksum counts as edited. */
export async function readOwnTaskFile(
  path: string,
): Promise<{ readonly text: string; readonly file: TaskFile; readonly isEdited: boolean } | undefined> {
  const read = await readSettingsFile(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT") throw error;
  });
  if (read === undefined) return undefined;
  const text = read.replaceAll("\r\n", "\n"); // as git may check it out
  const [header = "", checksum] = HEADER.exec(text) ?? [];
  const isEdited = checksum !== checksumOf(text.slice(header.length));
  return { text, file: parseTaskFile(read, basename(path)), isEdited };
}

/** Writes the task file if it is new or has changed. Call it after the hire, to save only settings that a provider accepted. */
export async function saveTask(
  { path, text, isNew }: NamedTask,
  note: (line: string) => void,
): Promise<void> {
  // The user may have edited it while the plan waited for an answer.
  if (text === undefined || (await readOwnTaskFile(path).catch(() => ({ isEdited: true })))?.isEdited) return;
  const isSaved = await writeFile(path, text).then(
    () => true,
    () => false, // the run is paid, and does not need the file
  );
  if (isNew && isSaved) note(`Saved ${path}. Edit it to change how the task runs.`);
}

/** `--save`: writes a task as a new file of the user's own. `from`: the task file that its paths start at. */
export async function saveAs(path: string, file: TaskFile, from: string): Promise<void> {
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
  await writeFile(path, yamlOf({ ...file, ...(inputs && { inputs }) }), { flag: "wx" }).catch(
    (cause: NodeJS.ErrnoException) => {
      const why = cause.code === "EEXIST" ? "exists already" : `cannot be written: ${cause.code}`;
      throw new DekuperError("USAGE", `--save: ${path} ${why}.`, { hint: "Give another name.", cause });
    },
  );
}
