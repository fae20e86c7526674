import type { SQLInputValue } from "node:sqlite";

export type Row = Record<string, unknown>;

/** The statements that a migration may send. */
export interface Queries {
  /** Returns how many rows changed. */
  run(sql: string, ...values: SQLInputValue[]): number;
  get(sql: string, ...values: SQLInputValue[]): Row | undefined;
  all(sql: string, ...values: SQLInputValue[]): Row[];
}

/** A database file of the daemon. */
export interface Tables {
  readonly file: string;
  /** Creates an empty database of `version`. */
  readonly schema: string;
  readonly version: number;
  /** The steps from older versions, each under the version that it reaches: `{ 3: "ALTER TABLE ..." }`. */
  readonly migrations?: Readonly<Record<number, Migration>>;
  /** FULL: each change survives a power failure. NORMAL: those before the last `sync` do. */
  readonly synchronous: "FULL" | "NORMAL";
}

/**
 * One step of a schema: SQL, or a function that starts no transaction of its own. Foreign keys are off while it runs,
 * so that it can rebuild a table, and are checked afterwards.
 */
export type Migration = string | ((db: Queries) => void);
