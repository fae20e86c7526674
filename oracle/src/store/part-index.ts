import type { Digest } from "@dekuper/protocol";
import { Database } from "../journal/database.ts";
import type { Tables } from "../journal/tables.ts";

/** The owner of the parts that this node creates. */
export const SELF = "self";

/** The total of one owner's parts that no lease retains. */
export interface LooseUse {
  readonly owner: string;
  readonly bytes: number;
  readonly parts: number;
}

const isLoose = (row: string) => `${row}.retainUntil IS NULL AND ${row}.owner <> '${SELF}'`;
const isExpired = "touched < ? AND coalesce(retainUntil, 0) < ?";
const added = `
  INSERT INTO loose VALUES (NEW.owner, NEW.size, 1)
    ON CONFLICT (owner) DO UPDATE SET bytes = bytes + excluded.bytes, parts = parts + 1;`;
const taken = `
  UPDATE loose SET bytes = bytes - OLD.size, parts = parts - 1 WHERE owner = OLD.owner;
  DELETE FROM loose WHERE owner = OLD.owner AND parts = 0;`;

/** Times in Unix seconds. `loose` holds the sums, so that a part costs the same however many are here. */
const schema = `
  CREATE TABLE IF NOT EXISTS parts (
    name TEXT PRIMARY KEY, size INTEGER NOT NULL, owner TEXT NOT NULL, touched INTEGER NOT NULL, retainUntil INTEGER
  ) STRICT, WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS parts_of_owner ON parts (owner, touched);
  CREATE INDEX IF NOT EXISTS parts_by_age ON parts (touched);
  CREATE TABLE IF NOT EXISTS loose (owner TEXT PRIMARY KEY, bytes INTEGER NOT NULL, parts INTEGER NOT NULL) STRICT;
  CREATE TRIGGER IF NOT EXISTS put AFTER INSERT ON parts WHEN ${isLoose("NEW")} BEGIN ${added} END;
  CREATE TRIGGER IF NOT EXISTS dropped AFTER DELETE ON parts WHEN ${isLoose("OLD")} BEGIN ${taken} END;
  CREATE TRIGGER IF NOT EXISTS retained AFTER UPDATE OF retainUntil ON parts
    WHEN ${isLoose("OLD")} AND NEW.retainUntil IS NOT NULL BEGIN ${taken} END;
  CREATE TRIGGER IF NOT EXISTS loosened AFTER UPDATE OF retainUntil ON parts
    WHEN OLD.retainUntil IS NOT NULL AND ${isLoose("NEW")} BEGIN ${added} END;
`;
export const partTables: Tables = { file: "index.sqlite", schema, version: 1, synchronous: "NORMAL" };

/** Owners, sizes and expiry of the stored parts. At the start, the store corrects this index by the files. */
export class PartIndex {
  private readonly db: Database;

  constructor(folder: string) {
    this.db = new Database(folder, partTables);
  }

  close(): void {
    this.db.close();
  }

  has(name: Digest): boolean {
    return this.db.get("SELECT 1 FROM parts WHERE name = ?", name) !== undefined;
  }

  names(): Digest[] {
    return this.db.all("SELECT name FROM parts").map(nameOf);
  }

  insert(part: { name: Digest; size: number; owner: string; touched: number }): void {
    this.db.run(
      "INSERT INTO parts VALUES (?, ?, ?, ?, NULL) ON CONFLICT (name) DO NOTHING",
      part.name,
      part.size,
      part.owner,
      part.touched,
    );
  }

  /** Prolongs the life of a part. Returns false if the node lacks the part. */
  touch(name: Digest, now: number): boolean {
    return this.db.run("UPDATE parts SET touched = max(touched, ?) WHERE name = ?", now, name) > 0;
  }

  /** Returns the parts that the node has. */
  touchAll(names: readonly Digest[], now: number): Digest[] {
    const sql = "UPDATE parts SET touched = max(touched, ?) WHERE name IN (SELECT value FROM json_each(?))";
    return this.db.all(`${sql} RETURNING name`, now, JSON.stringify(names)).map(nameOf);
  }

  sizesOf(names: readonly Digest[]): Map<Digest, number> {
    const sql = "SELECT name, size FROM parts WHERE name IN (SELECT value FROM json_each(?))";
    return new Map(this.db.all(sql, JSON.stringify(names)).map((row) => [nameOf(row), row.size as number]));
  }

  setTouched(names: readonly Digest[], touched: number): void {
    this.db.run(
      "UPDATE parts SET touched = ? WHERE name IN (SELECT value FROM json_each(?))",
      touched,
      JSON.stringify(names),
    );
  }

  retain(names: readonly Digest[], until: number): void {
    this.db.run(
      `UPDATE parts SET retainUntil = max(coalesce(retainUntil, 0), ?)
       WHERE name IN (SELECT value FROM json_each(?))`,
      until,
      JSON.stringify(names),
    );
  }

  /** Parts that no lease retains any longer count as their owner's again. */
  loosen(now: number): void {
    this.db.run("UPDATE parts SET retainUntil = NULL WHERE retainUntil < ?", now);
  }

  delete(name: Digest): void {
    this.db.run("DELETE FROM parts WHERE name = ?", name);
  }

  /** Returns the expired parts that were not requested since `untouchedSince`. */
  expired(now: number, untouchedSince: number): Digest[] {
    return this.db.all(`SELECT name FROM parts WHERE ${isExpired}`, untouchedSince, now).map(nameOf);
  }

  /** Deletes a part's row if it is still expired. Returns whether it did. */
  deleteExpired(name: Digest, now: number, untouchedSince: number): boolean {
    return this.db.run(`DELETE FROM parts WHERE ${isExpired} AND name = ?`, untouchedSince, now, name) > 0;
  }

  /** Returns each owner's total, the largest first. */
  looseUse(): LooseUse[] {
    return this.db.all("SELECT * FROM loose ORDER BY bytes DESC") as unknown as LooseUse[];
  }

  /** Returns an owner's least recently used part among those that no lease needs. */
  oldestLoose(owner: string): Digest | undefined {
    const row = this.db.get(
      "SELECT name FROM parts WHERE owner = ? AND retainUntil IS NULL ORDER BY touched LIMIT 1",
      owner,
    );
    return row === undefined ? undefined : nameOf(row);
  }
}

function nameOf(row: object): Digest {
  return (row as { name: Digest }).name;
}
