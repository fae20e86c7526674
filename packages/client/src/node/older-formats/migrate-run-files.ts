/**
 * Moves what `RunFiles` hold into run records, and deletes them.
 *
 * The record is written first, under its lock, and merging the same files again changes nothing. A crash or a second process
 * therefore loses nothing.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { DekuperError } from "@dekuper/protocol";
import { errorMessageOf } from "../../model/end-messages.ts";
import { isUnreadableRecord } from "../../model/record-format.ts";
import type { Host } from "../../run/host.ts";
import { readRunRecord } from "../host/record-folder.ts";
import { taskIdsIn } from "../run-folder.ts";
import { RunFiles } from "./run-files.ts";

/** Never throws, because runs must be listed and stopped on a full disk too. Files that fail stay, and are reported. */
export async function migrateRunFiles(
  folder: string,
  host: Pick<Host, "store" | "locks">,
  onUnreadable?: (error: DekuperError) => void,
): Promise<void> {
  const lists = await Promise.all(["", "kept", "notes"].map((name) => taskIdsIn(join(folder, name))));
  for (const taskId of new Set(lists.flat())) {
    const files = new RunFiles(folder, taskId, onUnreadable);
    await migrate(folder, files, host).catch((cause: unknown) =>
      onUnreadable?.(isUnreadableRecord(cause) ? cause : notMigratedError(files, cause)),
    );
  }
}

async function migrate(
  folder: string,
  files: RunFiles,
  { store, locks }: Pick<Host, "store" | "locks">,
): Promise<void> {
  const id = files.recordId();
  // Notes on another machine's run stay until it has a record, for which only the chain has the rest.
  if (files.mergeInto(readRunRecord(folder, id)) === undefined) return;
  const release = await locks.take(`record ${id}`);
  try {
    const stored = readRunRecord(folder, id);
    const merged = files.recordId() === id ? files.mergeInto(stored) : undefined;
    if (merged === undefined) return;
    if (merged !== stored) await store.save(merged);
    // `runPath` names the record of the other two, so it goes last.
    for (const path of [files.notesPath, files.followPath, files.runPath]) rmSync(path, { force: true });
  } finally {
    release();
  }
}

const notMigratedError = ({ runPath: path }: RunFiles, cause: unknown): DekuperError =>
  new DekuperError("STATE_DAMAGED", `The run record ${path} cannot be migrated. ${errorMessageOf(cause)}`, {
    details: { path },
    cause,
  });
