import { DekuperError, type Digest } from "@dekuper/protocol";
import { Database } from "../journal/database.ts";
import type { Row, Tables } from "../journal/tables.ts";
import type { BlobStore } from "../store/blob-store.ts";
import type { Pieces, StoredFile } from "./intake.ts";

/** How long a file is kept after its last use, in seconds. */
const KEPT_SECONDS = 14 * 86_400;

const schema = `
  CREATE TABLE IF NOT EXISTS files (
    key TEXT PRIMARY KEY, size INTEGER NOT NULL, pieces TEXT NOT NULL, usedAt INTEGER NOT NULL
  ) STRICT, WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS files_by_use ON files (usedAt);
`;
export const downloadTables: Tables = { file: "downloads.sqlite", schema, version: 1, synchronous: "NORMAL" };

export interface FileCacheOptions {
  /** Folder of its index. */
  readonly dir: string;
  readonly blobs: Pick<BlobStore, "has" | "adopt" | "keepUntil" | "sweep" | "requireDisk">;
  /** Maximum size of the files, in bytes. */
  readonly maxBytes: number;
  /** Unix seconds. */
  readonly now: () => number;
}

/** Remembers which downloaded files the node has, by their digest. Deletes those that were not used for longest if it needs room. */
export class FileCache {
  private readonly options: FileCacheOptions;
  private readonly db: Database;
  /** Bytes of known files, and of parts that belong to incomplete ones. */
  private bytes: number;

  constructor(options: FileCacheOptions) {
    this.options = options;
    this.db = new Database(options.dir, downloadTables);
    this.bytes = Number(this.db.get("SELECT coalesce(sum(size), 0) AS bytes FROM files")?.bytes);
  }

  close(): void {
    this.db.close();
  }

  /** Returns the files that are here, and marks them as used. Forgets the others. */
  async find(keys: readonly string[]): Promise<StoredFile[]> {
    const { blobs } = this.options;
    const now = this.options.now();
    const use = "UPDATE files SET usedAt = ? WHERE key = ? RETURNING *";
    const found = this.db.transaction(() =>
      keys.flatMap((key) => [this.db.get(use, now, key)].filter((row) => row !== undefined).map(fileOf)),
    );
    const missing = new Set<Digest>();
    for (const part of partsOf(found)) if (!(await blobs.has(part))) missing.add(part);
    const isLost = ({ pieces }: StoredFile) => pieces.some(([part]) => missing.has(part));
    for (const { key, size } of found.filter(isLost))
      if (this.db.run("DELETE FROM files WHERE key = ?", key) > 0) this.bytes -= size;
    const whole = found.filter((file) => !isLost(file));
    await blobs.keepUntil(partsOf(whole), now + KEPT_SECONDS);
    return whole;
  }

  /** Stores a sealed part from the inbox. Files that were used before `busySince` may be deleted for it. */
  async adopt(name: Digest, file: string, size: number, busySince: number): Promise<void> {
    const { blobs, maxBytes } = this.options;
    await blobs.requireDisk(size);
    while (this.bytes + size > maxBytes) await this.dropOldest(this.bytes + size - maxBytes, busySince);
    await blobs.adopt(name, file, size);
    this.bytes += size;
  }

  /** Records files whose parts are stored. */
  async add(files: readonly StoredFile[]): Promise<void> {
    const now = this.options.now();
    const insert = "INSERT OR REPLACE INTO files VALUES (?, ?, ?, ?)";
    this.db.transaction(() => {
      for (const { key, size, pieces } of files) this.db.run(insert, key, size, JSON.stringify(pieces), now);
    });
    await this.options.blobs.keepUntil(partsOf(files), now + KEPT_SECONDS);
  }

  /** Stops counting parts that belong to no file. `parts`: their sizes in bytes. Deletes them unless something else needs them. */
  async release(parts: ReadonlyMap<Digest, number>, isNeeded: boolean): Promise<void> {
    for (const size of parts.values()) this.bytes -= size;
    if (!isNeeded) await this.options.blobs.keepUntil([...parts.keys()], 0);
  }

  /** Deletes the oldest files until `bytes` are freed, at most 256. Keeps those of running tasks, and marks them as used. */
  private async dropOldest(bytes: number, busySince: number): Promise<void> {
    const { blobs, maxBytes, now } = this.options;
    const oldest = "SELECT * FROM files WHERE usedAt < ? ORDER BY usedAt LIMIT 256";
    const files: StoredFile[] = [];
    let freed = 0;
    for (const file of this.db.all(oldest, busySince).map(fileOf)) {
      if (freed >= bytes) break;
      files.push(file);
      freed += file.size;
    }
    if (files.length === 0)
      throw new DekuperError(
        "BLOB_QUOTA",
        `The provider keeps at most ${Math.floor(maxBytes / 2 ** 30)} GiB of inputs from the Internet.`,
      );
    await blobs.keepUntil(partsOf(files), 0);
    await blobs.sweep(now());
    await this.find(files.map(({ key }) => key));
  }
}

const fileOf = ({ key, size, pieces }: Row): StoredFile => ({
  key: String(key),
  size: Number(size),
  pieces: JSON.parse(String(pieces)) as Pieces,
});

const partsOf = (files: readonly StoredFile[]): Digest[] => [
  ...new Set(files.flatMap(({ pieces }) => pieces.map(([part]) => part))),
];
