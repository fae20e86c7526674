import { DekuperError, type Digest } from "@dekuper/protocol";
import { Database } from "../journal/database.ts";
import type { Row, Tables } from "../journal/tables.ts";
import type { BlobStore } from "../store/blob-store.ts";
import { DOWNLOADS, SPARE } from "../store/pins.ts";
import type { Pieces, StoredFile } from "./intake.ts";

/** How long a file is kept after its last use, in seconds. */
const KEPT_SECONDS = 14 * 86_400;

const OLDEST = "SELECT * FROM files WHERE usedAt < ? ORDER BY usedAt LIMIT 256";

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
  readonly blobs: Pick<BlobStore, "adopt" | "add" | "remove" | "pins" | "drop">;
  readonly requireSpare: (size: number) => Promise<void>;
  /** Maximum size of the files, in bytes. */
  readonly maxBytes: number;
  /** Unix seconds. */
  readonly now: () => number;
}

/** Remembers which downloaded files the node has, by their digest. Deletes those that were not used for longest if it needs room. */
export class FileCache {
  /** Resolves when the store has the cache's pin, which an older release did not make. */
  readonly opened: Promise<void>;
  private readonly options: FileCacheOptions;
  private readonly db: Database;
  /** Bytes of known files, and of parts that belong to incomplete ones. */
  private bytes: number;

  constructor(options: FileCacheOptions) {
    this.options = options;
    this.db = new Database(options.dir, downloadTables);
    this.bytes = Number(this.db.get("SELECT coalesce(sum(size), 0) AS bytes FROM files")?.bytes);
    this.opened = this.open().catch(() => undefined); // files without their parts are downloaded again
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
    const missing = new Set(await blobs.add(DOWNLOADS, partsOf(found)));
    const isLost = ({ pieces }: StoredFile) => pieces.some(([part]) => missing.has(part));
    await this.forget(found.filter(isLost));
    return found.filter((file) => !isLost(file));
  }

  /** Deletes files that were not used for long. `now` is Unix time. */
  async tidy(now: number): Promise<void> {
    await this.opened;
    await this.forget(this.db.all(OLDEST, now - KEPT_SECONDS).map(fileOf));
  }

  /** Stores a sealed part from the inbox. Files that were used before `busySince` may be deleted for it. */
  async adopt(pin: string, name: Digest, file: string, size: number, busySince: number): Promise<void> {
    const { blobs, maxBytes, requireSpare } = this.options;
    await requireSpare(size);
    while (this.bytes + size > maxBytes) await this.dropOldest(this.bytes + size - maxBytes, busySince);
    await blobs.adopt(pin, name, file);
    this.bytes += size;
  }

  /** Records files whose parts are stored. */
  async add(files: readonly StoredFile[]): Promise<void> {
    const now = this.options.now();
    const insert = "INSERT OR REPLACE INTO files VALUES (?, ?, ?, ?)";
    this.db.transaction(() => {
      for (const { key, size, pieces } of files) this.db.run(insert, key, size, JSON.stringify(pieces), now);
    });
    await this.options.blobs.add(DOWNLOADS, partsOf(files));
  }

  /** Stops counting parts that belong to no file. `parts`: their sizes in bytes. */
  release(parts: ReadonlyMap<Digest, number>): void {
    for (const size of parts.values()) this.bytes -= size;
  }

  private async open(): Promise<void> {
    const { blobs } = this.options;
    const isPinned = (await blobs.pins(DOWNLOADS)).length > 0;
    if (!isPinned) await blobs.add(DOWNLOADS, partsOf(this.db.all("SELECT * FROM files").map(fileOf)));
    await blobs.drop(await blobs.pins(`${SPARE}download-`));
  }

  /** Leases that use the files keep their parts. */
  private async forget(files: readonly StoredFile[]): Promise<void> {
    for (const { key, size } of files)
      if (this.db.run("DELETE FROM files WHERE key = ?", key) > 0) this.bytes -= size;
    if (files.length > 0) await this.options.blobs.remove(DOWNLOADS, partsOf(files));
  }

  /** Deletes the oldest files until `bytes` are freed, at most 256. */
  private async dropOldest(bytes: number, busySince: number): Promise<void> {
    const { maxBytes } = this.options;
    const files: StoredFile[] = [];
    let freed = 0;
    for (const file of this.db.all(OLDEST, busySince).map(fileOf)) {
      if (freed >= bytes) break;
      files.push(file);
      freed += file.size;
    }
    if (files.length === 0)
      throw new DekuperError(
        "BLOB_QUOTA",
        `The provider keeps at most ${Math.floor(maxBytes / 2 ** 30)} GiB of inputs from the Internet.`,
      );
    await this.forget(files);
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
