/** Spares a long-lived process the parsing of records that have not changed, as those of a thousand waiting runs. */

import { statSync } from "node:fs";
import type { RunRecord } from "../../run/record.ts";

/** A file that is younger than this, in milliseconds, could be replaced by one with the same size, inode and time. */
const SETTLED_MS = 2_000;

const cached = new Map<string, { readonly version: string; readonly record: RunRecord }>();

/** Returns the open record that `read` has returned for the same version of this file, or else calls it. */
export function readThroughCache(path: string, read: () => RunRecord | undefined): RunRecord | undefined {
  const facts = factsOf(path);
  const version = `${facts?.ino} ${facts?.size} ${facts?.ctimeMs}`;
  const known = cached.get(path);
  if (known?.version === version) return known.record;
  cached.delete(path);
  const isSettled = facts !== undefined && Date.now() - facts.ctimeMs > SETTLED_MS;
  const record = read();
  if (record !== undefined && isSettled && !record.isClosed) cached.set(path, { version, record });
  return record;
}

function factsOf(path: string) {
  try {
    return statSync(path, { throwIfNoEntry: false });
  } catch {
    return undefined; // reading the file reports the error
  }
}
