import { randomBytes } from "node:crypto";
import { type Digest, type KeptSave, type LeaseRef, replicaOfVolume } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { Database } from "../journal/database.ts";
import type { Row } from "../journal/tables.ts";

/** Identifies a volume on this node by its owner and its id. */
export interface VolumeRef {
  readonly consumer: Address;
  readonly id: Hex;
}

/**
 * One run's entry (its "line") in a named volume's history, with the run's latest save. Before the first save, `number` is
 * 0 and `root` refers to the contents that the run started with.
 */
export interface VolumeHistoryEntry extends KeptSave, LeaseRef {
  readonly replica: string;
  readonly round: number;
  /** The version stamp to assume for files in the initial contents that have none. */
  readonly by?: string | undefined;
}

const VOLUME_NUMBER_SUBQUERY = "(SELECT number FROM volumes WHERE consumer = ? AND id = ?)";

/**
 * Stores which runs have used each named volume, and what they saved (see the protocol's `lineage.ts`). `VolumeStore`
 * stores the volumes themselves.
 */
export class VolumeHistoryStore {
  private readonly db: Database;

  constructor(db: Database) {
    this.db = db;
  }

  /** Returns the entries of the runs that have used a volume, oldest first. */
  linesOf({ consumer, id }: VolumeRef): VolumeHistoryEntry[] {
    const sql = `SELECT saves.*, replica FROM saves JOIN volumes ON volume = volumes.number WHERE volume = ${VOLUME_NUMBER_SUBQUERY} ORDER BY line`;
    return this.db.all(sql, consumer, id).map(historyEntryFromRow);
  }

  /** Returns the sequence number of the latest run that used a volume, or 0 if none has. */
  countOf({ consumer, id }: VolumeRef): number {
    return Number(
      this.db.get(`SELECT lines FROM volumes WHERE number = ${VOLUME_NUMBER_SUBQUERY}`, consumer, id)
        ?.lines ?? 0,
    );
  }

  /** Adds a run to a volume's history, creating the volume if necessary. */
  begin(
    { consumer, id, label, keptUntil }: VolumeRef & { readonly label: Hex; readonly keptUntil: number },
    line: Omit<VolumeHistoryEntry, "replica" | "line" | "number" | "bytes" | "savedAt">,
  ): void {
    const { taskId, index, round, root = null, parents, isBlind, hasConflicts, by } = line;
    this.db.transaction(() => {
      this.db.run(
        `INSERT INTO volumes (consumer, id, label, is_named, task_id, saved_at, kept_until, replica, lines) VALUES (?, ?, ?, 1, ?, 0, ?, ?, 1)
         ON CONFLICT DO UPDATE SET lines = lines + 1`,
        ...[consumer, id, label, taskId, keptUntil, replicaOfVolume(id, randomBytes(4).toString("hex"))],
      );
      this.db.run(
        `INSERT INTO saves (volume, line, task_id, lease_index, round, root, origin)
         SELECT number, lines, ?, ?, ?, ?, ? FROM volumes WHERE number = ${VOLUME_NUMBER_SUBQUERY}`,
        ...[taskId, index, round, root, JSON.stringify({ parents, isBlind, hasConflicts, by }), consumer, id],
      );
    });
  }

  /** Records a run's new save, and makes it the volume's latest. */
  save(
    { consumer, id }: VolumeRef,
    { line, number, taskId, root, bytes, savedAt }: VolumeHistoryEntry,
  ): void {
    const state = [root ?? null, bytes, savedAt];
    this.db.transaction(() => {
      this.db.run(
        `UPDATE saves SET root = ?, bytes = ?, saved_at = ?, number = ? WHERE volume = ${VOLUME_NUMBER_SUBQUERY} AND line = ?`,
        ...[...state, number, consumer, id, line],
      );
      this.db.run(
        `UPDATE volumes SET root = ?, bytes = ?, saved_at = ?, task_id = ? WHERE number = ${VOLUME_NUMBER_SUBQUERY}`,
        ...[...state, taskId, consumer, id],
      );
    });
  }

  remove({ consumer, id }: VolumeRef, line: number): void {
    this.db.run(
      `DELETE FROM saves WHERE volume = ${VOLUME_NUMBER_SUBQUERY} AND line = ?`,
      consumer,
      id,
      line,
    );
  }

  /** Records the combined size of all of a volume's saves, in bytes. */
  measure({ consumer, id }: VolumeRef, bytes: number): void {
    this.db.run(
      "UPDATE volumes SET side_bytes = max(0, ? - bytes) WHERE consumer = ? AND id = ?",
      ...[bytes, consumer, id],
    );
  }
}

const historyEntryFromRow = (row: Row): VolumeHistoryEntry => ({
  replica: row.replica as string,
  line: row.line as number,
  number: row.number as number,
  taskId: row.task_id as Hex,
  index: row.lease_index as number,
  round: row.round as number,
  ...(row.root !== null && { root: row.root as Digest }),
  bytes: row.bytes as number,
  savedAt: row.saved_at as number,
  ...(JSON.parse(row.origin as string) as Pick<
    VolumeHistoryEntry,
    "parents" | "isBlind" | "hasConflicts" | "by"
  >),
});
