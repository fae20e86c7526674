import { EventEmitter, once } from "node:events";
import { setImmediate } from "node:timers/promises";
import type { JobRef } from "@dekuper/protocol";
import { Database } from "../journal/database.ts";
import { decrypt, encrypt } from "../journal/sealed.ts";
import type { DatabaseDefinition } from "../journal/tables.ts";

/** Identifies the log of one worker of a job. */
export interface LogId extends JobRef {
  readonly rank: number;
}

/** The pod that currently writes a worker's log. The pod's output starts at byte `base` of that log. */
export interface LogSource {
  readonly pod: string;
  readonly base: number;
}

/** How much of a long log is retained, in bytes. */
export interface LogRetentionLimits {
  /** Minimum number of bytes to retain from the start (`first`) and the end (`last`) of a log. */
  readonly first: number;
  readonly last: number;
  /** Maximum size of a record. Records are kept or deleted as a whole. */
  readonly record: number;
}

const MIB = 2 ** 20;
const DEFAULT_RETENTION_LIMITS: LogRetentionLimits = { first: 8 * MIB, last: 56 * MIB, record: 64 * 1024 };
/** How long to keep logs, in seconds: longer than any run and the time for fetching its result. */
const LOG_RETENTION_SECONDS = 60 * 86_400;
/** Number of records that one query reads. */
const RECORDS_PER_READ = 16;
/** Each append is a record, and reading costs per record. So the records within each stretch of this size are merged. */
const MERGED_BYTES = 8 * 1024;

/**
 * `bytes` is the total ever appended, and `at` is a record's offset in its log. For `pod` and `base`, see `LogSource`.
 * Times are in Unix seconds.
 */
const schema = `
  CREATE TABLE logs (
    id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, bytes INTEGER NOT NULL DEFAULT 0, written_at INTEGER, ended_at INTEGER,
    pod TEXT, base INTEGER
  ) STRICT;
  CREATE TABLE records (
    log INTEGER NOT NULL REFERENCES logs ON DELETE CASCADE,
    at INTEGER NOT NULL,
    length INTEGER NOT NULL,
    sealed BLOB NOT NULL,
    PRIMARY KEY (log, at)
  ) STRICT;
`;
export const logTables: DatabaseDefinition = {
  file: "logs.sqlite",
  schema,
  version: 1,
  synchronous: "NORMAL",
};

interface LogRow {
  readonly id: number;
  readonly bytes: number;
  readonly written_at: number | null;
  readonly ended_at: number | null;
  readonly pod: string | null;
  readonly base: number;
}

interface LogSegment {
  readonly at: number;
  readonly bytes: Uint8Array;
}

/**
 * Opens the log store in a folder. Each log must have a single writer, whose calls do not overlap.
 * @param options.secret A 32-byte key, known only to this node, that encrypts the logs on disk.
 */
export function createLogStore(options: {
  readonly dir: string;
  readonly secret: Uint8Array;
  readonly bounds?: LogRetentionLimits;
}): LogStore {
  return new LogStore(
    new Database(options.dir, logTables),
    options.secret,
    options.bounds ?? DEFAULT_RETENTION_LIMITS,
  );
}

/**
 * Stores workers' logs, encrypted on disk, so that they outlive the pods. A log above 64 MiB loses its middle, but retains
 * at least its first 8 MiB and last 56 MiB. Offsets count all appended bytes, including those that were dropped.
 */
export class LogStore {
  private readonly db: Database;
  private readonly secret: Uint8Array;
  private readonly bounds: LogRetentionLimits;
  /** Emits a log's name when it has grown or ended. */
  private readonly news = new EventEmitter().setMaxListeners(0);

  constructor(db: Database, secret: Uint8Array, bounds: LogRetentionLimits) {
    this.db = db;
    this.secret = secret;
    this.bounds = bounds;
  }

  /**
   * Adds bytes at the end. Throws `DISK_FULL`.
   * @param at offset of the first byte. The store skips bytes that it has, so a call may be repeated. If `at`
   * is beyond the end, the bytes in between are recorded as a gap.
   */
  async append(log: LogId, bytes: Uint8Array, at?: number): Promise<void> {
    const name = logKeyOf(log);
    const end = this.find(name)?.bytes ?? 0;
    const offset = Math.max(at ?? end, end);
    const fresh = bytes.subarray(at === undefined ? 0 : offset - at);
    if (fresh.length === 0) return;
    this.db.transaction(() => this.write(name, offset, fresh));
    this.news.emit(name);
  }

  /** Records the pod whose log is being copied, so that nothing is copied twice after a restart. */
  setSource(log: LogId, { pod, base }: LogSource): void {
    this.db.run(
      `INSERT INTO logs (name, pod, base) VALUES (?, ?, ?)
       ON CONFLICT (name) DO UPDATE SET pod = excluded.pod, base = excluded.base`,
      logKeyOf(log),
      pod,
      base,
    );
  }

  sourceOf(log: LogId): LogSource | undefined {
    const { pod = null, base = 0 } = this.find(logKeyOf(log)) ?? {};
    return pod === null ? undefined : { pod, base };
  }

  /** Deletes a log, so that the next run in the same pods starts with an empty one. */
  remove(log: LogId): void {
    this.db.run("DELETE FROM logs WHERE name = ?", logKeyOf(log));
    this.db.sync();
  }

  /** Deletes the logs of all workers of these jobs, and leaves no copy in the write-ahead log. */
  erase(jobs: readonly (JobRef & { readonly workers: number })[]): void {
    this.db.transaction(() => {
      for (const { workers, ...job } of jobs)
        for (let rank = 0; rank < workers; rank++)
          this.db.run("DELETE FROM logs WHERE name = ?", logKeyOf({ ...job, rank }));
    });
    this.db.shrink();
    this.db.sync();
  }

  /** Marks the log as complete, which ends any reads that are following it. */
  async end(log: LogId): Promise<void> {
    this.db.run(
      "INSERT INTO logs (name, ended_at) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET ended_at = excluded.ended_at",
      logKeyOf(log),
      nowInSeconds(),
    );
    this.db.sync();
    this.news.emit(logKeyOf(log));
  }

  /**
   * Returns the total bytes appended to a log and the time of the last write (Unix seconds), or undefined if there is no
   * such log.
   */
  async size(log: LogId): Promise<{ bytes: number; ended: boolean; writtenAt?: number } | undefined> {
    const row = this.find(logKeyOf(log));
    if (row === undefined) return undefined;
    const { bytes, written_at: writtenAt, ended_at: endedAt } = row;
    return { bytes, ended: endedAt !== null, ...(writtenAt === null ? {} : { writtenAt }) };
  }

  /**
   * Reads a log from a byte offset. With `follow`, it waits for more data until the log ends. If the offset falls in a gap
   * of dropped bytes, the read starts after the gap, at the returned `offset`. A read that reaches a gap stops there.
   */
  async read(
    log: LogId,
    options: { offset: number; follow: boolean; signal: AbortSignal },
  ): Promise<{ offset: number; bytes: AsyncIterable<Uint8Array> }> {
    const offset = this.piecesFrom(logKeyOf(log), options.offset, 1)[0]?.at ?? options.offset;
    return { offset, bytes: this.bytesFrom(logKeyOf(log), { ...options, offset }) };
  }

  /**
   * Yields all that is retained of a log, with a line at each gap that says how many bytes are missing. An unknown log
   * yields nothing.
   */
  async *whole(log: LogId): AsyncGenerator<Uint8Array, void, undefined> {
    for (let next = 0; ;) {
      const pieces = this.piecesFrom(logKeyOf(log), next);
      if (pieces.length === 0) return;
      for (const { at, bytes } of pieces) {
        if (at > next) yield Buffer.from(`\n[${at - next} bytes of the log are left out here]\n`);
        yield bytes;
        next = at + bytes.length;
      }
      await setImmediate(); // SQLite is synchronous, so a long log would otherwise stall the daemon.
    }
  }

  /**
   * Deletes logs that have not grown for 60 days, except those still waiting for their first byte. Returns the number
   * deleted.
   */
  async sweep(now: number): Promise<number> {
    const deleted = this.db.run(
      "DELETE FROM logs WHERE max(coalesce(written_at, 0), coalesce(ended_at, 0)) BETWEEN 1 AND ?",
      now - LOG_RETENTION_SECONDS,
    );
    this.db.shrink();
    return deleted;
  }

  close(): void {
    this.db.close();
  }

  private async *bytesFrom(
    name: string,
    { offset, follow, signal }: { offset: number; follow: boolean; signal: AbortSignal },
  ): AsyncGenerator<Uint8Array, void, undefined> {
    for (let next = offset; ;) {
      signal.throwIfAborted();
      const pieces = this.piecesFrom(name, next);
      for (const { at, bytes } of pieces) {
        if (at > next) return; // Stop at a gap in the log.
        yield bytes;
        next += bytes.length;
      }
      if (pieces.length === RECORDS_PER_READ) await setImmediate();
      if (pieces.length > 0) continue;
      if (!follow || this.find(name)?.ended_at != null) return;
      await once(this.news, name, { signal }).catch(() => undefined); // An abort throws at the top of the loop.
    }
  }

  private find(name: string): LogRow | undefined {
    return this.db.get("SELECT * FROM logs WHERE name = ?", name) as LogRow | undefined;
  }

  /** Writes bytes that begin at or after the log's end, and deletes what is in the middle of a long log. */
  private write(name: string, offset: number, bytes: Uint8Array): void {
    const { first, last, record } = this.bounds;
    const end = offset + bytes.length;
    this.db.run(
      `INSERT INTO logs (name, bytes, written_at) VALUES (?, ?, ?)
       ON CONFLICT (name) DO UPDATE SET bytes = excluded.bytes, written_at = excluded.written_at`,
      name,
      end,
      nowInSeconds(),
    );
    const id = this.find(name)?.id ?? 0;
    const stretch = Math.min(record, MERGED_BYTES);
    const start = offset - (offset % stretch);
    if (end >= start + stretch) this.merge(id, name, start);
    for (let from = 0; from < bytes.length; from += record)
      this.insert(id, name, { at: offset + from, bytes: bytes.subarray(from, from + record) });
    this.db.run("DELETE FROM records WHERE log = ? AND at >= ? AND at <= ?", id, first, end - last - record);
  }

  private insert(id: number, name: string, { at, bytes }: LogSegment): void {
    const sealed = encrypt(this.secret, bytes, `${name} ${at}`);
    this.db.run("INSERT INTO records VALUES (?, ?, ?, ?)", id, at, bytes.length, sealed);
  }

  /** Replaces the records that begin at or after `offset` by one, unless they have a gap. */
  private merge(id: number, name: string, offset: number): void {
    const { count, at, isWhole } = this.db.get(
      `SELECT count(*) AS count, min(at) AS at, sum(length) = max(at + length) - min(at) AS isWhole
       FROM records WHERE log = ? AND at >= ?`,
      id,
      offset,
    ) as Record<"count" | "at" | "isWhole", number>;
    if (count < 2 || !isWhole) return;
    const bytes = Buffer.concat(this.piecesFrom(name, at, count).map((piece) => piece.bytes));
    this.db.run("DELETE FROM records WHERE log = ? AND at >= ?", id, at);
    this.insert(id, name, { at, bytes });
  }

  /** Reads and decrypts the next retained records, starting at `offset`. */
  private piecesFrom(name: string, offset: number, most = RECORDS_PER_READ): LogSegment[] {
    const rows = this.db.all(
      `SELECT at, sealed FROM records WHERE log = (SELECT id FROM logs WHERE name = ?)
       AND at > ? AND at + length > ? ORDER BY at LIMIT ?`,
      name,
      offset - this.bounds.record,
      offset,
      most,
    ) as unknown as { at: number; sealed: Uint8Array }[];
    return rows.map(({ at, sealed }) => {
      const skipped = Math.max(0, offset - at);
      return { at: at + skipped, bytes: decrypt(this.secret, sealed, `${name} ${at}`).subarray(skipped) };
    });
  }
}

const logKeyOf = ({ taskId, index, rank, job = 1 }: LogId) =>
  `${taskId} ${index} ${rank}${job > 1 ? ` ${job}` : ""}`;
const nowInSeconds = () => Math.floor(Date.now() / 1000);
