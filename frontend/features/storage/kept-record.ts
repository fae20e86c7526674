import {
  decodeRecord,
  encodeRecord,
  isUnreadableRecord,
  type RecordFormat,
} from "@dekuper/client/internal/storage";
import { readText, storeText } from "./kept-text.ts";
import { reportProblem, withBrowserHint } from "./storage-problems.ts";

/** Reads a record from localStorage. Returns undefined if it is missing or unreadable, and reports the latter to the user. */
export function readStoredRecord<Value>(format: RecordFormat<Value>, slot: string): Value | undefined {
  const text = readText(slot);
  return text === undefined ? undefined : reportIfUnreadable(slot, () => decodeRecord(format, text));
}

/** Writes a record to localStorage, unless a newer app version wrote it. An older or damaged record is backed up first. */
export function storeRecord<Value>(format: RecordFormat<Value>, slot: string, value: Value): void {
  reportIfUnreadable(slot, () => {
    const stored = readText(slot);
    const { text, backup } = encodeRecord(format, value, stored);
    if (backup !== undefined) storeText(`${slot}.${backup}.backup`, stored);
    storeText(slot, text);
  });
}

/** Deletes a record, and its backups from migrations. */
export function deleteStoredRecord<Value>(format: RecordFormat<Value>, slot: string): void {
  storeText(slot, undefined);
  for (let version = 1; version < format.version; version++)
    storeText(`${slot}.v${version}.backup`, undefined);
  reportProblem(slot, undefined);
}

function reportIfUnreadable<Result>(slot: string, work: () => Result): Result | undefined {
  try {
    const result = work();
    reportProblem(slot, undefined);
    return result;
  } catch (error) {
    if (!isUnreadableRecord(error)) throw error;
    reportProblem(slot, withBrowserHint(error));
    return undefined;
  }
}
