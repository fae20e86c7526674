/** Spares a long-lived process the parsing of records that have not changed, as those of a thousand waiting runs. */

import { readFileSync, statSync } from "node:fs";
import type { RunRecord } from "../../run/record.ts";

/** A file that is younger than this, in milliseconds, could be replaced by one with the same size, inode and time. */
const SETTLED_MS = 2_000;

const cached = new Map<string, { readonly version: string; readonly record: RunRecord }>();

/** Returns the open record that `read` has returned for the same version of this file, or else calls it. */
export function readThroughCache(path: string, read: () => RunRecord | undefined): RunRecord | undefined {
  const version = versionOf(path);
  const known = cached.get(path);
  if (known !== undefined && known.version === version) return known.record;
  cached.delete(path);
  const record = read();
  if (record !== undefined && version !== undefined && !record.isClosed)
    cached.set(path, { version, record });
  return record;
}

/** Returns what changes with every write of a file: for a young one, its whole text. */
function versionOf(path: string): string | undefined {
  try {
    const facts = statSync(path, { throwIfNoEntry: false });
    const isSettled = facts !== undefined && Date.now() - facts.ctimeMs > SETTLED_MS;
    return isSettled ? `${facts.ino} ${facts.size} ${facts.ctimeMs}` : facts && readFileSync(path, "utf8");
  } catch {
    return undefined; // reading the file reports the error
  }
}
