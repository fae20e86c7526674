import { basename } from "node:path";
import type { RecordStore } from "../../run/host.ts";
import type { RunRecord } from "../../run/record.ts";
import { readHeads } from "../../run/record-heads.ts";
import { listCopyPaths, pathsOf } from "./copy-folders.ts";

/**
 * Reads the records that decide what becomes of this machine's copies: the open ones, and the newest back to the last that
 * has a copy for which `isWanted` holds. Those include every run that resumes one.
 */
export async function recordsOfCopies(
  state: string,
  store: RecordStore,
  isWanted: (path: string) => boolean = () => true,
): Promise<RunRecord[]> {
  // The supervisors' own files lie among the runs' logs.
  const unclaimed = new Set(
    (await listCopyPaths(state)).flat().filter((path) => basename(path).startsWith("0x") && isWanted(path)),
  );
  const records: RunRecord[] = [];
  for (const { id, isAtRest, untouched } of await readHeads(store, false)) {
    const record = isAtRest && unclaimed.size === 0 ? undefined : (untouched ?? (await store.load(id)));
    if (record === undefined) continue;
    records.push(record);
    for (const path of pathsOf(state, record)) unclaimed.delete(path);
  }
  return records;
}
