import { isUtf8 } from "node:buffer";
import { appendFileSync, createReadStream, mkdirSync } from "node:fs";
import { readdir, realpath, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { DekuperError } from "@dekuper/protocol";
import { type CheckedData, checkData, type DataSource } from "@dekuper/tune/data";
import type { CommandContext } from "../../../context/context.ts";
import { formatCount } from "../../../output/format.ts";
import { dataOptionsOf, type TuneFlags } from "./flags.ts";
import { openSeekable } from "./seekable-file.ts";

/** Follows links, except those to a folder that it is already in. Paths are bytes, because a name need not be UTF-8. */
async function* filesBelow(folder: Buffer, above: readonly string[] = []): AsyncGenerator<Buffer> {
  const real = await realpath(folder, "latin1");
  if (above.includes(real)) return;
  for (const entry of await readdir(folder, { withFileTypes: true, encoding: "buffer" })) {
    if (String(entry.name).startsWith(".")) continue;
    const path = Buffer.concat([folder, Buffer.from("/"), entry.name]);
    const facts = entry.isSymbolicLink() ? await stat(path).catch(() => entry) : entry;
    if (facts.isDirectory()) yield* filesBelow(path, [...above, real]);
    else if (facts.isFile() || facts.isSymbolicLink()) yield path;
  }
}

async function sourceAt(path: string): Promise<DataSource> {
  const facts = await stat(path);
  if (!facts.isDirectory())
    return {
      name: basename(path),
      content: facts.isFile()
        ? await openSeekable(path)
        : ReadableStream.from(createReadStream(path, { highWaterMark: 2 ** 18 })),
    };
  const files = [];
  for await (const file of filesBelow(Buffer.from(path))) {
    const inner = file.subarray(Buffer.byteLength(path) + 1);
    files.push({
      path: String(inner),
      rawPath: isUtf8(inner) ? undefined : inner,
      open: () => openSeekable(file),
    });
  }
  return { files };
}

/** Checks the data at `path`, and writes its rows into the task folder, if there is one. */
export async function checkDataAt(
  { progress, signal }: CommandContext,
  path: string,
  flags: TuneFlags,
  taskFolder?: string,
): Promise<CheckedData> {
  const append = (name: string, content: string | Uint8Array): void => {
    if (taskFolder === undefined) return;
    try {
      mkdirSync(dirname(join(taskFolder, name)), { recursive: true });
      appendFileSync(join(taskFolder, name), content);
    } catch (cause) {
      const message = `The checked rows cannot be written to ${taskFolder}: ${(cause as NodeJS.ErrnoException).code}.`;
      throw new DekuperError("DISK_FULL", message, {
        cause,
        hint: "Free some space, or use another disk with --eject.",
      });
    }
  };
  const onProgress = (rows: number): void =>
    progress.step("checking the data", `${formatCount(rows)} rows`, { mayBeLong: true });
  let current = flags.test ?? path;
  try {
    const test = flags.test === undefined ? undefined : await sourceAt(flags.test);
    current = path;
    return await checkData(await sourceAt(path), {
      ...dataOptionsOf(flags),
      test,
      append,
      onProgress,
      signal,
    });
  } catch (cause) {
    const { code, syscall } = cause as NodeJS.ErrnoException;
    if (syscall === undefined) throw cause;
    throw new DekuperError(
      "INPUT_MISSING",
      code === "ENOENT" ? `There is no file or folder ${current}.` : `${current} cannot be read: ${code}.`,
      {
        cause,
        details: { path: current },
        hint: "Give the path of a data file on this machine, or of a folder of images.",
      },
    );
  } finally {
    progress.clear();
  }
}
