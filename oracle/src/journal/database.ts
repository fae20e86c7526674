import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync, type SQLInputValue, type StatementSync } from "node:sqlite";
import { DekuperError } from "@dekuper/protocol";
import { journal } from "./schema.ts";

export type Row = Record<string, unknown>;

/** A database file of the daemon. */
export interface Tables {
  readonly file: string;
  readonly schema: string;
  readonly version: number;
  /** FULL: each change survives a power failure. NORMAL: those before the last `sync` do. */
  readonly synchronous: "FULL" | "NORMAL";
}

/** A SQLite file, in WAL mode. After a crash it has every change that was made. */
export class Database {
  private readonly db: DatabaseSync;
  private readonly statements = new Map<string, StatementSync>();

  /** Creates the folder if it is missing. Throws `CONFIG_INVALID` for a state folder of another schema. */
  constructor(folder: string, tables: Tables = journal) {
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    this.db = new DatabaseSync(join(folder, tables.file));
    try {
      this.db.exec(
        `PRAGMA auto_vacuum = INCREMENTAL; PRAGMA journal_mode = WAL; PRAGMA synchronous = ${tables.synchronous};
         PRAGMA foreign_keys = ON; PRAGMA busy_timeout = 5000;`,
      );
      this.open(folder, tables);
    } catch (error) {
      this.close();
      throw error;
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

  private open(stateDir: string, { version: expected, schema }: Tables): void {
    const { user_version: version } = this.get("PRAGMA user_version") as { user_version: number };
    if (version === expected) return;
    if (version !== 0)
      throw new DekuperError("CONFIG_INVALID", "The state folder belongs to another version of the daemon.", {
        details: { stateDir, version, expected },
        hint: "Start with an empty state folder, or with the version that wrote it.",
      });
    this.transaction(() => this.db.exec(`${schema}; PRAGMA user_version = ${expected}`));
  }

  private guard<T>(work: () => T): T {
    try {
      return work();
    } catch (error) {
      throw diskError(error);
    }
  }
}

/** Turns `SQLITE_FULL` (13), `ENOSPC` and `EDQUOT` into `DISK_FULL`. Returns other errors unchanged. */
export function diskError(error: unknown): unknown {
  const { code, errcode } = (error ?? {}) as { code?: unknown; errcode?: unknown };
  const isFull = code === "ENOSPC" || code === "EDQUOT" || errcode === 13;
  return isFull ? new DekuperError("DISK_FULL", "The state folder's disk is full.", { cause: error }) : error;
}
