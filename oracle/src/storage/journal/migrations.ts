import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { DekuperError } from "@dekuper/protocol";
import type { DatabaseDefinition, Migration } from "./tables.ts";

/** `SQLITE_CORRUPT` and `SQLITE_NOTADB`. */
const CORRUPTION_ERROR_CODES: ReadonlySet<number | undefined> = new Set([11, 26]);

/**
 * Returns the migrations that would bring the database in `folder` to `tables.version`, without applying them.
 * @throws `VERSION_UNSUPPORTED` if the database is newer, or too old to be migrated
 */
export function pendingMigrations(
  folder: string,
  tables: DatabaseDefinition,
): { from: number; steps: Migration[] } {
  const path = join(folder, tables.file);
  const from = storedVersion(path);
  if (from > tables.version) throw schemaTooNewError(path, from, tables.version);
  const steps: Migration[] = [];
  for (let next = from + 1; from !== 0 && next <= tables.version; next++) {
    const step = tables.migrations?.[next];
    if (step === undefined) throw schemaTooOldError(path, from, tables.version);
    steps.push(step);
  }
  return { from, steps };
}

/** Returns the database's schema version, or 0 if the file is missing or has no tables yet. */
function storedVersion(path: string): number {
  if (!existsSync(path)) return 0;
  // Leave the files untouched: a read-write connection would merge a crashed daemon's write-ahead log into the database, while
  // a read-only one would leave a new log behind if there was none.
  const db = new DatabaseSync(path, { readOnly: existsSync(`${path}-wal`), timeout: 5_000 });
  try {
    return Number(db.prepare("PRAGMA user_version").get()?.user_version);
  } catch (cause) {
    if (!CORRUPTION_ERROR_CODES.has((cause as { errcode?: number }).errcode)) throw cause;
    throw new DekuperError("STATE_DAMAGED", `The database ${path} is damaged.`, {
      cause,
      details: { path },
      hint: "Nothing was changed. Restore the file from a copy, or repair it with `sqlite3 FILE .recover`.",
    });
  } finally {
    db.close();
  }
}

function schemaTooNewError(path: string, version: number, expected: number): DekuperError {
  return new DekuperError(
    "VERSION_UNSUPPORTED",
    `A newer daemon wrote ${path}: it has version ${version}, and this daemon reads up to ${expected}.`,
    {
      details: { stateDir: dirname(path), path, version, expected, upgrade: "this" },
      hint: 'Upgrade this daemon. Nothing was changed. To go back to this release, restore the backup: see "Upgrade" in docs/providers/operate.md.',
    },
  );
}

function schemaTooOldError(path: string, version: number, expected: number): DekuperError {
  return new DekuperError(
    "VERSION_UNSUPPORTED",
    `A daemon from before release 0.1.0 wrote ${path}: it has version ${version}, which cannot be migrated to ${expected}.`,
    {
      details: { stateDir: dirname(path), path, version, expected },
      hint: "Nothing was changed. Let the daemon that wrote it end its leases and deliver their results. Then give this one another stateDir.",
    },
  );
}
