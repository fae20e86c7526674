import { isUtf8 } from "node:buffer";
import { createReadStream } from "node:fs";
import { basename } from "node:path";
import {
  DekuperError,
  decodeText,
  detectEncoding,
  MAX_TASK_FILE_BYTES,
  tooLargeError,
} from "@dekuper/protocol";

/**
 * Reads a task file or a .env file in UTF-8 or UTF-16. Stops at the size limit, even for a pipe or a device. Throws
 * `TASK_FILE_INVALID` if the file is too large or not text, and the system's error if it cannot be read.
 */
export async function readSettingsFile(path: string, name = basename(path)): Promise<string> {
  const chunks: Buffer[] = await createReadStream(path, { end: MAX_TASK_FILE_BYTES }).toArray();
  const bytes = Buffer.concat(chunks);
  if (bytes.length > MAX_TASK_FILE_BYTES) throw tooLargeError(name);
  const text = decode(bytes, name);
  const zero = text.indexOf("\0");
  if (zero >= 0) throw notTextError(name, text.slice(0, zero).split(/\r\n?|\n/).length);
  return text;
}

function decode(bytes: Buffer, name: string): string {
  const { encoding } = detectEncoding(bytes);
  if (encoding.startsWith("UTF-32")) throw notTextError(name, 1);
  try {
    return decodeText(bytes, { fatal: true });
  } catch {
    if (encoding !== "UTF-8") throw notTextError(name, 1);
    // Tolerate a legacy encoding in comment lines, since they affect no value.
    const lines = bytes.toString("latin1").split(/\r\n?|\n/);
    const bad = lines.findIndex((line) => !/^[ \t]*#/.test(line) && !isUtf8(Buffer.from(line, "latin1")));
    if (bad >= 0) throw notTextError(name, bad + 1);
    return decodeText(bytes);
  }
}

function notTextError(name: string, line: number): DekuperError {
  return new DekuperError("TASK_FILE_INVALID", `${name}:${line}: this is not text in UTF-8 or UTF-16.`, {
    details: { line },
    hint: "Save the file with the encoding UTF-8.",
  });
}

/** Says why the system could not read a file, such as `is a folder`. Undefined if the file does not exist. */
export function whyUnreadable(error: unknown): string | undefined {
  const { code } = error as NodeJS.ErrnoException;
  if (code === "ENOENT" || code === "ENOTDIR") return undefined;
  return code === "EISDIR" ? "is a folder" : `cannot be read (${code})`;
}
