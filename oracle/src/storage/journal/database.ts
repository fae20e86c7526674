import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync, type SQLInputValue, type StatementSync } from "node:sqlite";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import { backUp } from "./backups.ts";
import { pendingMigrations } from "./migrations.ts";
import { journal } from "./schema.ts";
import type { DatabaseDefinition, Migration, Row } from "./tables.ts";

/** A SQLite database in WAL mode. Every committed change survives a crash of the daemon. */
export class Database {
  private readonly db: DatabaseSync;
  private readonly statements = new Map<string, StatementSync>();
  private readonly results = new Map<string, { readonly stamp: string; readonly rows: readonly Row[] }>();

  /**
   * Creates the folder and the database if they are missing. Backs up and migrates a database with an older schema.
   * @throws `VERSION_UNSUPPORTED` or `DISK_FULL`, leaving the data unchanged
   */
  constructor(folder: string, tables: DatabaseDefinition = journal) {
    const { from, steps } = pendingMigrations(folder, tables);
    const path = join(folder, tables.file);
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    this.db = new DatabaseSync(path);
    try {
      this.db.exec(
        `PRAGMA auto_vacuum = INCREMENTAL; PRAGMA journal_mode = WAL; PRAGMA synchronous = ${tables.synchronous};
         PRAGMA foreign_keys = ON; PRAGMA busy_timeout = 5000; PRAGMA secure_delete = ON; PRAGMA temp_store = MEMORY;`,
      );
      if (from === 0)
        this.transaction(() => this.db.exec(`${tables.schema}; PRAGMA user_version = ${tables.version}`));
      else if (steps.length > 0) this.migrate(path, from, steps);
    } catch (error) {
      this.close();
      throw translateDiskFullError(error);
    }
  }

  /** Returns how many rows changed. */
  run(sql: string, ...values: SQLInputValue[]): number {
    return this.guard(() => Number(this.prepare(sql).run(...values).changes));
  }

  get(sql: string, ...values: SQLInputValue[]): Row | undefined {
    return this.guard(() => this.prepare(sql).get(...values) as Row | undefined);
  }

  all(sql: string, ...values: SQLInputValue[]): Row[] {
    return this.guard(() => this.prepare(sql).all(...values) as Row[]);
  }

  /** Like `all`, but caches the rows until any connection writes to the database. */
  allCached(sql: string): readonly Row[] {
    if (this.db.isTransaction) return this.all(sql); // not cached: the transaction may be rolled back
    const stamp = JSON.stringify([this.get("SELECT total_changes()"), this.get("PRAGMA data_version")]);
    const known = this.results.get(sql);
    if (known?.stamp === stamp) return known.rows;
    const rows = this.all(sql);
    this.results.set(sql, { stamp, rows });
    return rows;
  }

  /** Runs `work` as one transaction. */
  transaction<T>(work: () => T): T {
    return this.guard(() => {
      this.db.exec("BEGIN IMMEDIATE");
      try {
        const result = work();
        this.db.exec("COMMIT");
        return result;
      } catch (error) {
        if (this.db.isTransaction) this.db.exec("ROLLBACK");
        throw error;
      }
    });
  }

  /** Makes all changes survive a power failure. */
  sync(): void {
    this.guard(() => this.db.exec("PRAGMA wal_checkpoint(TRUNCATE)"));
  }

  /**
   * Rewrites the file from its current rows. `secure_delete` zeroes a deleted row, but not the stale copies that SQLite
   * leaves behind when it moves rows between pages.
   */
  rewrite(): void {
    this.guard(() => this.db.exec("VACUUM"));
    this.sync();
  }

  /** Gives the space of deleted rows back to the disk. */
  shrink(): void {
    this.guard(() => this.db.exec("PRAGMA incremental_vacuum"));
  }

  close(): void {
    this.statements.clear();
    if (this.db.isOpen) this.db.close();
  }

  private prepare(sql: string): StatementSync {
    const known = this.statements.get(sql) ?? this.db.prepare(sql);
    this.statements.set(sql, known);
    return known;
  }

  /** Runs all migrations in one transaction, so that the older daemon can still open the database if one fails. */
  private migrate(path: string, from: number, steps: readonly Migration[]): void {
    const to = from + steps.length;
    try {
      backUp(this.db, path, from);
      // With foreign keys on, dropping a table in order to rebuild it would delete the rows that refer to it.
      this.db.exec("PRAGMA foreign_keys = OFF");
      this.transaction(() => {
        for (const step of steps) {
          if (typeof step === "string") this.db.exec(step);
          else step(this);
        }
        const orphan = this.get("PRAGMA foreign_key_check");
        if (orphan !== undefined) throw new Error(`a row of ${orphan.table} has lost its ${orphan.parent}`);
        this.db.exec(`PRAGMA user_version = ${to}`);
      });
      this.db.exec("PRAGMA foreign_keys = ON");
    } catch (error) {
      throw migrationFailedError(translateDiskFullError(error), { path, version: from, expected: to });
    }
  }

  private guard<T>(work: () => T): T {
    try {
      return work();
    } catch (error) {
      throw translateDiskFullError(error);
    }
  }
}

function migrationFailedError(
  cause: unknown,
  details: { readonly path: string; readonly version: number; readonly expected: number },
): DekuperError {
  const what = `${details.path} was not migrated from version ${details.version} to ${details.expected}`;
  if (isDekuperError(cause, "DISK_FULL"))
    return new DekuperError("DISK_FULL", `${what}: the disk is full.`, {
      cause,
      details,
      hint: "Its data is as it was. Free twice the size of that file, and start the daemon again.",
    });
  return new DekuperError("INTERNAL", `${what}: ${cause instanceof Error ? cause.message : String(cause)}.`, {
    cause,
    details,
    hint: "Its data is as it was. Start the release that wrote it, and report this.",
  });
}

/** Turns `SQLITE_FULL` (13), `ENOSPC` and `EDQUOT` into `DISK_FULL`. Returns other errors unchanged. */
export function translateDiskFullError(error: unknown): unknown {
  const { code, errcode } = (error ?? {}) as { code?: unknown; errcode?: unknown };
  const isFull = code === "ENOSPC" || code === "EDQUOT" || errcode === 13;
  return isFull ? new DekuperError("DISK_FULL", "The state folder's disk is full.", { cause: error }) : error;
}
