/**
 * Reads and writes the versioned JSON files that hold this machine's state. Several releases may share a state folder, so
 * a write preserves unknown fields and never replaces a newer format. Writes are atomic: readers see either the old file
 * or the new one.
 */

import { mkdirSync, readFileSync } from "node:fs";
import { dirname } from "node:path";
import type { DekuperError } from "@dekuper/protocol";
import { writeFileAtomically } from "@dekuper/protocol/host";
import {
  damagedRecordError,
  decodeRecord,
  encodeRecord,
  isUnreadableRecord,
  type RecordFormat,
} from "../model/record-format.ts";
import { translateDiskError } from "./disk.ts";

/**
 * Reads a record from a file, and changes nothing. Returns undefined if the file is missing.
 * @throws `VERSION_UNSUPPORTED`, `STATE_DAMAGED`
 */
export function readRecord<Value>(format: RecordFormat<Value>, path: string): Value | undefined {
  const bytes = readStored(format, path);
  return bytes === undefined ? undefined : decodeRecord(format, bytes.toString(), path);
}

/** `readRecord` for callers that can do without the record: reports an unreadable one, and returns undefined. */
export function tryReadRecord<Value>(
  format: RecordFormat<Value>,
  path: string,
  onUnreadable?: (error: DekuperError) => void,
): Value | undefined {
  try {
    return readRecord(format, path);
  } catch (error) {
    if (!isUnreadableRecord(error)) throw error;
    onUnreadable?.(error);
    return undefined;
  }
}

/**
 * Atomically writes a record that only this user can read, creating its folder. Unknown fields of the stored record are
 * preserved. An older or damaged record is first copied to `PATH.v1.backup` or `PATH.damaged.backup`.
 * @throws `VERSION_UNSUPPORTED` if the stored record is newer, in which case it is left unchanged.
 */
export function writeRecord<Value>(format: RecordFormat<Value>, path: string, value: Value): void {
  const stored = readStored(format, path);
  const { text, backup } = encodeRecord(format, value, stored?.toString(), path);
  if (stored !== undefined && backup !== undefined) replaceFile(`${path}.${backup}.backup`, stored);
  replaceFile(path, text);
}

function readStored<Value>(format: RecordFormat<Value>, path: string): Buffer | undefined {
  try {
    return readFileSync(path);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT" || code === "ENOTDIR") return undefined;
    throw damagedRecordError(format, path, `the file cannot be read (${code})`);
  }
}

/** The minimum disk space that a file occupies. */
const BLOCK_BYTES = 4_096;

/** Turns a full disk into `DISK_FULL`, and returns any other error as it is. */
export const diskErrorOfRecord = (error: unknown, path: string, bytes = 0): unknown =>
  translateDiskError(error, { folder: dirname(path), what: "A record", bytes: Math.max(bytes, BLOCK_BYTES) });

/** Atomically writes a file that only this user can read, creating its folder. Throws `DISK_FULL`. */
export function replaceFile(path: string, content: string | Uint8Array, isFlushed = true): void {
  const folder = dirname(path);
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    writeFileAtomically(path, content, { flush: isFlushed });
  } catch (error) {
    throw diskErrorOfRecord(error, path, content.length);
  }
}
