import { createReadStream } from "node:fs";
import { basename } from "node:path";
import { decodeFile, MAX_TASK_FILE_BYTES, tooLargeError } from "@dekuper/protocol";

/**
 * Reads a task file or a .env file in UTF-8 or UTF-16. Stops at the size limit, even for a pipe or a device. Throws
 * `TASK_FILE_INVALID` if the file is too large or not text, and the system's error if it cannot be read.
 */
export async function readSettingsFile(path: string, name = basename(path)): Promise<string> {
  const chunks: Buffer[] = await createReadStream(path, { end: MAX_TASK_FILE_BYTES }).toArray();
  const bytes = Buffer.concat(chunks);
  if (bytes.length > MAX_TASK_FILE_BYTES) throw tooLargeError(name);
  return decodeFile(bytes, name, "TASK_FILE_INVALID");
}

/** Says why the system could not read a file, such as `is a folder`. Undefined if the file does not exist. */
export function whyUnreadable(error: unknown): string | undefined {
  const { code } = error as NodeJS.ErrnoException;
  if (code === "ENOENT" || code === "ENOTDIR") return undefined;
  return code === "EISDIR" ? "is a folder" : `cannot be read (${code})`;
}
