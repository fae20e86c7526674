import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { type DekuperError, isDekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import { damagedRecordError, isUnreadableRecord } from "../model/record-format.ts";
import type { Run } from "../model/run.ts";
import { fromStoredRun, type ListableRuns, STORED_RUN_FORMAT, toStoredRun } from "../model/stored-run.ts";
import { readRecord, writeRecord } from "./record-file.ts";

/**
 * Stores runs in a folder, one file each. Only the owner can read them, because a task's spec may contain passwords.
 * `load`, `all` and `save` throw `VERSION_UNSUPPORTED` for a record from a newer release, and leave it unchanged.
 * @param options.onUnreadable called for each skipped record: a damaged one or, in `readable`, also a newer one
 */
export function runFolder(
  folder: string,
  options: { readonly onUnreadable?: ((error: DekuperError) => void) | undefined } = {},
): ListableRuns {
  const pathOf = (taskId: Hex) => join(folder, `${taskId}.json`);
  const read = (taskId: Hex, isLeftOut: IsSkippableError): Run | undefined => {
    try {
      const record = readRecord(STORED_RUN_FORMAT, pathOf(taskId));
      return record && fromStoredRun(record, pathOf(taskId));
    } catch (error) {
      if (!isLeftOut(error)) throw error;
      options.onUnreadable?.(error);
      return undefined;
    }
  };
  const readAll = async (isLeftOut: IsSkippableError): Promise<Run[]> =>
    (await taskIdsIn(folder, options.onUnreadable))
      .flatMap((taskId) => read(taskId, isLeftOut) ?? [])
      .sort((left, right) => orderedAt(right) - orderedAt(left));
  return {
    load: async (taskId) => read(taskId, isDamaged),
    save: async (run) => {
      read(run.taskId, isDamaged); // throws even if only the stored spec is from a newer release
      writeRecord(STORED_RUN_FORMAT, pathOf(run.taskId), toStoredRun(run));
    },
    all: () => readAll(isDamaged),
    readable: () => readAll(isUnreadableRecord),
  };
}

type IsSkippableError = (error: unknown) => error is DekuperError;

const isDamaged: IsSkippableError = (error) => isDekuperError(error, "STATE_DAMAGED");

/** Returns the ids of the files `ID.json` in a folder. */
export async function taskIdsIn(
  folder: string,
  onUnreadable?: (error: DekuperError) => void,
): Promise<Hex[]> {
  const names = await readdir(folder).catch(({ code }: NodeJS.ErrnoException) => {
    if (code !== "ENOENT")
      onUnreadable?.(damagedRecordError({ name: "folder of runs" }, folder, `it cannot be read (${code})`));
    return [];
  });
  return names.filter((name) => /^0x[0-9a-f]{64}\.json$/.test(name)).map((name) => name.slice(0, 66) as Hex);
}

/** Approximates when a run was last ordered by the deadline of its newest order, in Unix time. */
const orderedAt = ({ leases }: Run) => Math.max(...leases.map(({ orderBefore }) => orderBefore));
