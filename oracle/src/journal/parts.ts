import { type Digest, KEPT_FETCHED_SECONDS, KEPT_SECONDS, type LeaseRef } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Database } from "./database.ts";

/** The role of a sealed part in a lease. `input`: the consumer uploaded it. */
export type PartKind = "spec" | "input" | "output" | "checkpoint" | "delivery";

/** Records which sealed parts belong to which lease. This decides how long the node keeps them, and who may read them. */
export class PartJournal {
  private readonly db: Database;

  constructor(db: Database) {
    this.db = db;
  }

  /** Adds parts that belong to a tree or bundle, the `holder`. Those that are known stay as they are. */
  add({ taskId, index }: LeaseRef, kind: PartKind, holder: Digest, parts: readonly Digest[]): void {
    this.db.run(
      `INSERT OR IGNORE INTO lease_parts (digest, kind, holder, task_id, lease_index)
       SELECT value, ?, ?, task_id, lease_index
       FROM json_each(?) JOIN leases ON task_id = ? AND lease_index = ?`,
      kind,
      holder,
      JSON.stringify(parts),
      taskId,
      index,
    );
  }

  /** Makes these output trees part of the delivery. */
  deliver({ taskId, index }: LeaseRef, trees: readonly Digest[]): void {
    this.db.run(
      `INSERT OR IGNORE INTO lease_parts (digest, kind, holder, task_id, lease_index)
       SELECT digest, 'delivery', holder, task_id, lease_index FROM lease_parts
       WHERE task_id = ? AND lease_index = ? AND kind = 'output' AND holder IN (SELECT value FROM json_each(?))`,
      taskId,
      index,
      JSON.stringify(trees),
    );
  }

  /** Removes all parts of a kind except those of these holders. */
  keepOnly({ taskId, index }: LeaseRef, kind: PartKind, holders: readonly Digest[]): void {
    this.db.run(
      `DELETE FROM lease_parts WHERE task_id = ? AND lease_index = ? AND kind = ?
       AND holder NOT IN (SELECT value FROM json_each(?))`,
      taskId,
      index,
      kind,
      JSON.stringify(holders),
    );
  }

  /** Returns the parts of a lease's inputs. */
  inputsOf({ taskId, index }: LeaseRef): readonly Digest[] {
    return this.db
      .all(
        "SELECT DISTINCT digest FROM lease_parts WHERE task_id = ? AND lease_index = ? AND kind = 'input'",
        taskId,
        index,
      )
      .map(({ digest }) => digest as Digest);
  }

  /** Returns the names of a lease's sealed specs: one for each run on its machine. */
  specsOf({ taskId, index }: LeaseRef): readonly Digest[] {
    const sql = "SELECT digest FROM lease_parts WHERE task_id = ? AND lease_index = ? AND kind = 'spec'";
    return this.db.all(sql, taskId, index).map(({ digest }) => digest as Digest);
  }

  /** Tells whether the consumer has given anything for a lease. `fetched`: trees that the node has got elsewhere. */
  hasGiven({ taskId, index }: LeaseRef, fetched: readonly Digest[]): boolean {
    const row = this.db.get(
      `SELECT 1 FROM lease_parts WHERE task_id = ? AND lease_index = ? AND kind = 'input'
       AND holder NOT IN (SELECT value FROM json_each(?)) LIMIT 1`,
      taskId,
      index,
      JSON.stringify(fetched),
    );
    return row !== undefined;
  }

  /** The parts of a tree or bundle of a lease. */
  partsOf({ taskId, index }: LeaseRef, holder: Digest): readonly Digest[] {
    return this.db
      .all(
        "SELECT DISTINCT digest FROM lease_parts WHERE task_id = ? AND lease_index = ? AND holder = ?",
        taskId,
        index,
        holder,
      )
      .map(({ digest }) => digest as Digest);
  }

  /** Returns the consumer who may read a part, because it belongs to one of their runs. */
  readerOf(part: Digest): Address | undefined {
    const row = this.db.get(
      // Inputs do not count, because consumers choose their names and could name other consumers' parts.
      "SELECT consumer FROM leases JOIN lease_parts USING (task_id, lease_index) WHERE digest = ? AND kind <> 'input'",
      part,
    );
    return row?.consumer as Address | undefined;
  }

  /** Tells whether a part belongs to this output or checkpoint of a run. */
  isOutput(tree: Digest, part: Digest): boolean {
    const sql =
      "SELECT 1 FROM lease_parts WHERE digest = ? AND holder = ? AND kind IN ('output', 'checkpoint', 'delivery')";
    return this.db.get(sql, part, tree) !== undefined;
  }

  /** Returns the parts of orders that are being prepared. */
  prepared(): readonly Digest[] {
    const sql = `SELECT digest FROM leases CROSS JOIN lease_parts USING (task_id, lease_index)
      WHERE over_at IS NULL AND json_extract(facts, '$.hiredAt') IS NULL`;
    return this.db.all(sql).map(({ digest }) => digest as Digest);
  }

  /**
   * Returns the parts that must not be deleted at `now` (Unix milliseconds): those of hired leases, and those
   * of results, for as long as the protocol says.
   */
  wanted(now: number): readonly Digest[] {
    return this.db
      .all(
        `SELECT DISTINCT digest FROM lease_parts JOIN leases USING (task_id, lease_index)
         WHERE (over_at IS NULL AND json_extract(facts, '$.hiredAt') IS NOT NULL)
         OR (over_at > ? AND coalesce(json_extract(facts, '$.fetchedAt'), ?) > ?)`,
        now - KEPT_SECONDS * 1000,
        now,
        now / 1000 - KEPT_FETCHED_SECONDS,
      )
      .map(({ digest }) => digest as Digest);
  }
}
