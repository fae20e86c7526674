import { decodeRecord, encodeRecord, isUnreadableRecord, type RecordFormat } from "@dekuper/client/internal";
import { keepText, readText } from "./kept-text.ts";
import { reportProblem, withPageHint } from "./storage-problems.ts";

/** Reads a record from localStorage. Returns undefined if it is missing or unreadable, and reports the latter to the user. */
export function readKeptRecord<Value>(format: RecordFormat<Value>, slot: string): Value | undefined {
  const text = readText(slot);
  return text === undefined ? undefined : reporting(slot, () => decodeRecord(format, text));
}

/** Writes a record to localStorage, unless a newer app version wrote it. An older or damaged record is backed up first. */
export function keepRecord<Value>(format: RecordFormat<Value>, slot: string, value: Value): void {
  reporting(slot, () => {
    const stored = readText(slot);
    const { text, backup } = encodeRecord(format, value, stored);
    if (backup !== undefined) keepText(`${slot}.${backup}.backup`, stored);
    keepText(slot, text);
  });
}

/** Deletes a record, and its backups from migrations. */
export function forgetRecord<Value>(format: RecordFormat<Value>, slot: string): void {
  keepText(slot, undefined);
  for (let version = 1; version < format.version; version++)
    keepText(`${slot}.v${version}.backup`, undefined);
  reportProblem(slot, undefined);
}

function reporting<Result>(slot: string, work: () => Result): Result | undefined {
  try {
    const result = work();
    reportProblem(slot, undefined);
    return result;
  } catch (error) {
    if (!isUnreadableRecord(error)) throw error;
    reportProblem(slot, withPageHint(error));
    return undefined;
  }
}
