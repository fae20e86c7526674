import type { SQLInputValue } from "node:sqlite";

export type Row = Record<string, unknown>;

/** The query methods available to a migration. */
export interface MigrationQueries {
  /** Returns how many rows changed. */
  run(sql: string, ...values: SQLInputValue[]): number;
  get(sql: string, ...values: SQLInputValue[]): Row | undefined;
  all(sql: string, ...values: SQLInputValue[]): Row[];
}

/** Describes one of the daemon's SQLite databases: its file name, schema and migrations. */
export interface DatabaseDefinition {
  readonly file: string;
  /** The SQL that creates an empty database at the current `version`. */
  readonly schema: string;
  readonly version: number;
  /** Migrations from older schemas, keyed by the version that each produces: `{ 3: "ALTER TABLE ..." }`. */
  readonly migrations?: Readonly<Record<number, Migration>>;
  /** With FULL, every change survives a power failure. With NORMAL, only changes made before the last `sync` are sure to. */
  readonly synchronous: "FULL" | "NORMAL";
}

/**
 * One schema migration: either SQL, or a function that must not start a transaction. Foreign keys are off while it runs,
 * so that it can rebuild a table, and are checked afterwards.
 */
export type Migration = string | ((db: MigrationQueries) => void);
