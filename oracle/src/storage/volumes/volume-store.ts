import type { Digest, KeptVolume, VolumeKey } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { Database } from "../journal/database.ts";
import type { DatabaseDefinition, Row } from "../journal/tables.ts";
import { VolumeHistoryStore } from "./save-store.ts";

/**
 * Schema version 1. Times are in Unix seconds. A volume with `is_named` must be retained until `kept_until`, while others
 * may be evicted earlier. `volume_parts` only holds rows written by Dekuper 0.2.0, until the daemon has converted them to
 * pins.
 */
const schemaV1 = `
  CREATE TABLE volumes (
    number INTEGER PRIMARY KEY, consumer TEXT NOT NULL, id TEXT NOT NULL, label TEXT NOT NULL, is_named INTEGER NOT NULL,
    root TEXT, bytes INTEGER NOT NULL DEFAULT 0, task_id TEXT NOT NULL, saved_at INTEGER NOT NULL, kept_until INTEGER NOT NULL,
    UNIQUE (id, consumer)
  ) STRICT;
  CREATE INDEX volumes_by_consumer ON volumes (consumer, id);
  CREATE TABLE volume_parts (
    volume INTEGER NOT NULL REFERENCES volumes ON DELETE CASCADE, digest TEXT NOT NULL, size INTEGER NOT NULL,
    kept_until INTEGER NOT NULL, PRIMARY KEY (volume, digest)
  ) STRICT, WITHOUT ROWID;
  CREATE INDEX volume_parts_by_digest ON volume_parts (digest);
`;
/**
 * Schema version 2 adds the history of saves. A named volume's row describes its latest save, and has `saved_at` 0 before
 * the first. `side_bytes` is the extra space that its other saves use. Volumes from Dekuper 0.2.0 get the `replica` and
 * `line` values that clients assume for them.
 */
const migrationToV2 = `
  ALTER TABLE volumes ADD COLUMN replica TEXT;
  ALTER TABLE volumes ADD COLUMN lines INTEGER NOT NULL DEFAULT 0;
  ALTER TABLE volumes ADD COLUMN side_bytes INTEGER NOT NULL DEFAULT 0;
  CREATE TABLE saves (
    volume INTEGER NOT NULL REFERENCES volumes ON DELETE CASCADE, line INTEGER NOT NULL, number INTEGER NOT NULL DEFAULT 0,
    task_id TEXT NOT NULL, lease_index INTEGER NOT NULL, round INTEGER NOT NULL, root TEXT, bytes INTEGER NOT NULL DEFAULT 0,
    saved_at INTEGER NOT NULL DEFAULT 0, origin TEXT NOT NULL, PRIMARY KEY (volume, line)
  ) STRICT;
  UPDATE volumes SET replica = substr(id, 3, 8) || '00000000', lines = saved_at WHERE is_named;
  INSERT INTO saves SELECT number, lines, 1, task_id, 0, 0, root, bytes, saved_at,
    json_object('isBlind', json('true'), 'parents', json_object(replica, json_object('lines', lines - 1, 'counts', json_object())))
    FROM volumes WHERE is_named;
`;
export const volumeTables: DatabaseDefinition = {
  file: "volumes.sqlite",
  schema: schemaV1 + migrationToV2,
  version: 2,
  migrations: { 2: migrationToV2 },
  synchronous: "FULL",
};

/** A new version of a cache, or of a project's cached inputs. */
export interface CacheUpdate extends Pick<VolumeKey, "id" | "label"> {
  readonly consumer: Address;
  readonly taskId: Hex;
  readonly root?: Digest | undefined;
  /** The encrypted size, in bytes. */
  readonly bytes: number;
  readonly savedAt: number;
  readonly keptUntil: number;
}

const VOLUME_NUMBER_SUBQUERY = "(SELECT number FROM volumes WHERE consumer = ? AND id = ?)";

/**
 * Stores the metadata of volumes. Their chunks are pinned in the blob store (see `treesOfVolume`). The node has a volume's
 * key only while a run uses it.
 */
export class VolumeStore {
  readonly saves: VolumeHistoryStore;
  private readonly db: Database;

  constructor(db: Database) {
    this.db = db;
    this.saves = new VolumeHistoryStore(db);
  }

  save(saving: CacheUpdate): void {
    const { consumer, id, label, root = null, bytes, taskId, savedAt, keptUntil } = saving;
    this.db.run(
      `INSERT INTO volumes (consumer, id, label, is_named, root, bytes, task_id, saved_at, kept_until) VALUES (?, ?, ?, 0, ?, ?, ?, ?, ?)
       ON CONFLICT DO UPDATE SET root = excluded.root, bytes = excluded.bytes, task_id = excluded.task_id, saved_at = excluded.saved_at,
         kept_until = max(kept_until, excluded.kept_until)`,
      ...[consumer, id, label, root, bytes, taskId, savedAt, keptUntil],
    );
  }

  resize(consumer: Address, id: Hex, bytes: number): void {
    this.db.run(`UPDATE volumes SET bytes = ? WHERE number = ${VOLUME_NUMBER_SUBQUERY}`, bytes, consumer, id);
  }

  /** Extends a volume's retention to `until` (Unix seconds). Never shortens it. */
  keepUntil(consumer: Address, id: Hex, until: number): void {
    this.db.run(
      `UPDATE volumes SET kept_until = max(kept_until, ?) WHERE number = ${VOLUME_NUMBER_SUBQUERY}`,
      until,
      consumer,
      id,
    );
  }

  find(consumer: Address, id: Hex): KeptVolume | undefined {
    const row = this.db.get(`SELECT * FROM volumes WHERE number = ${VOLUME_NUMBER_SUBQUERY}`, consumer, id);
    return row && volumeFromRow(row);
  }

  /** Returns up to `most` of a consumer's volumes, ordered by id. */
  list(
    consumer: Address,
    { ids, after = "" }: { ids?: readonly Hex[] | undefined; after?: string | undefined },
    most: number,
  ): KeptVolume[] {
    return this.db
      .all(
        `SELECT * FROM volumes WHERE consumer = ?1 AND id > ?2 AND saved_at > 0 AND (?3 IS NULL OR id IN (SELECT value FROM json_each(?3)))
         ORDER BY id LIMIT ?4`,
        ...[consumer, after, ids === undefined ? null : JSON.stringify(ids), most],
      )
      .map(volumeFromRow);
  }

  remove(consumer: Address, id: Hex): void {
    this.db.run("DELETE FROM volumes WHERE consumer = ? AND id = ?", consumer, id);
  }

  bytesOf(ids: readonly Hex[]): number {
    const sql = "SELECT total(bytes) AS bytes FROM volumes WHERE id IN (SELECT value FROM json_each(?))";
    return Number(this.db.get(sql, JSON.stringify(ids))?.bytes);
  }

  /** Returns the total size of one consumer's named volumes, or of all consumers' if none is given. */
  namedBytes(consumer?: Address): number {
    const sql =
      "SELECT total(bytes + side_bytes) AS bytes FROM volumes WHERE is_named AND (?1 IS NULL OR consumer = ?1)";
    return Number(this.db.get(sql, consumer ?? null)?.bytes);
  }

  /** Counts the named volumes that have been saved, and returns when the last one expires. */
  savedNamed(): { readonly count: number; readonly until: number } {
    const row = this.db.get(
      "SELECT count(*) AS count, max(kept_until) AS until FROM volumes WHERE is_named AND saved_at > 0",
    );
    return { count: Number(row?.count), until: Number(row?.until) };
  }

  /**
   * Removes expired volumes. Then evicts caches and cached inputs until the total is within `maxBytes`, each time taking
   * the least recently used entry of the consumer with the most cached data.
   */
  sweep(now: number, maxBytes: number): void {
    const { db } = this;
    db.run("DELETE FROM volumes WHERE kept_until < ?", now);
    const next = `SELECT number FROM volumes WHERE NOT is_named
      ORDER BY total(bytes) OVER (PARTITION BY consumer) DESC, kept_until LIMIT 1`;
    while (this.bytes > maxBytes && db.run(`DELETE FROM volumes WHERE number = (${next})`) > 0);
  }

  /** The total encrypted size of all volumes, in bytes. */
  get bytes(): number {
    return Number(this.db.get("SELECT total(bytes + side_bytes) AS bytes FROM volumes")?.bytes);
  }
}

const volumeFromRow = (row: Row): KeptVolume => ({
  id: row.id as Hex,
  label: row.label as Hex,
  ...(row.root !== null && { root: row.root as Digest }),
  bytes: row.bytes as number,
  taskId: row.task_id as Hex,
  savedAt: row.saved_at as number,
  keptUntil: row.kept_until as number,
  ...(row.replica !== null && { replica: row.replica as string }),
});
