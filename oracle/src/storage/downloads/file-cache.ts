import { DekuperError, type Digest } from "@dekuper/protocol";
import type { BlobStore } from "../chunks/blob-store.ts";
import { DOWNLOAD_CACHE_PIN, TEMPORARY_PIN_PREFIX } from "../chunks/pins.ts";
import { Database } from "../journal/database.ts";
import type { DatabaseDefinition, Row } from "../journal/tables.ts";

/** Where a file's content is stored, as a list of [chunk digest, offset in the decrypted chunk, length]. */
type ChunkRanges = readonly (readonly [Digest, number, number])[];

/** A downloaded file in the node's chunk store. */
export interface StoredFile {
  readonly key: string;
  /** The file's size, in bytes. */
  readonly size: number;
  readonly pieces: ChunkRanges;
}

/** How long a file is kept after its last use, in seconds. */
const FILE_RETENTION_SECONDS = 14 * 86_400;

const OLDEST_FILES_SQL = "SELECT * FROM files WHERE usedAt < ? ORDER BY usedAt LIMIT 256";

const schema = `
  CREATE TABLE IF NOT EXISTS files (
    key TEXT PRIMARY KEY, size INTEGER NOT NULL, pieces TEXT NOT NULL, usedAt INTEGER NOT NULL
  ) STRICT, WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS files_by_use ON files (usedAt);
`;
export const downloadTables: DatabaseDefinition = {
  file: "downloads.sqlite",
  schema,
  version: 1,
  synchronous: "NORMAL",
};

export interface FileCacheOptions {
  /** The folder that holds the cache's index. */
  readonly dir: string;
  readonly blobs: Pick<BlobStore, "add" | "remove" | "pins" | "drop">;
  readonly requireSpare: (size: number) => Promise<void>;
  /** Maximum total size of the cached files, in bytes. */
  readonly maxBytes: number;
  /** Returns the current time, in Unix seconds. */
  readonly now: () => number;
}

/** An index of downloaded files, keyed by digest. When the cache is full, it evicts the least recently used files. */
export class FileCache {
  /** Resolves once the cached chunks are pinned in the store. Older Dekuper versions did not pin them. */
  readonly opened: Promise<void>;
  private readonly options: FileCacheOptions;
  private readonly db: Database;
  /** Total size of the cached files, plus the chunks of incomplete downloads. */
  private bytes: number;

  constructor(options: FileCacheOptions) {
    this.options = options;
    this.db = new Database(options.dir, downloadTables);
    this.bytes = Number(this.db.get("SELECT coalesce(sum(size), 0) AS bytes FROM files")?.bytes);
    this.opened = this.open().catch(() => undefined); // Files whose chunks are missing are downloaded again.
  }

  close(): void {
    this.db.close();
  }

  /**
   * Returns the cached files among `keys`, marks them as used, and adds their chunks to `pin`, which protects them from
   * eviction. Drops entries whose chunks are missing.
   */
  async find(keys: readonly string[], pin?: string): Promise<StoredFile[]> {
    const { blobs } = this.options;
    const now = this.options.now();
    const use = "UPDATE files SET usedAt = ? WHERE key = ? RETURNING *";
    const found = this.db.transaction(() =>
      keys.flatMap((key) => [this.db.get(use, now, key)].filter((row) => row !== undefined).map(fileFromRow)),
    );
    if (pin !== undefined) await blobs.add(pin, chunkDigestsOf(found));
    const missing = new Set(await blobs.add(DOWNLOAD_CACHE_PIN, chunkDigestsOf(found)));
    const isLost = ({ pieces }: StoredFile) => pieces.some(([part]) => missing.has(part));
    await this.forget(found.filter(isLost));
    return found.filter((file) => !isLost(file));
  }

  /** Deletes files that have gone unused for longer than the retention period. `now` is in Unix seconds. */
  async tidy(now: number): Promise<void> {
    await this.opened;
    await this.forget(this.db.all(OLDEST_FILES_SQL, now - FILE_RETENTION_SECONDS).map(fileFromRow));
  }

  /** Deletes the files whose keys begin with `scope`. */
  async forgetScope(scope: string): Promise<void> {
    await this.opened;
    await this.forget(this.db.all("SELECT * FROM files WHERE key GLOB ?", `${scope}*`).map(fileFromRow));
    this.db.sync();
  }

  /** Makes room for `size` more bytes, and counts them. May evict files last used before `busySince`. */
  async reserve(size: number, busySince: number): Promise<void> {
    const { maxBytes, requireSpare } = this.options;
    await requireSpare(size);
    while (this.bytes + size > maxBytes) await this.dropOldest(this.bytes + size - maxBytes, busySince);
    this.bytes += size;
  }

  /** Adds files to the index once all their chunks are stored. */
  async add(files: readonly StoredFile[]): Promise<void> {
    const now = this.options.now();
    const insert = "INSERT OR REPLACE INTO files VALUES (?, ?, ?, ?)";
    this.db.transaction(() => {
      for (const { key, size, pieces } of files) {
        // Two inputs may have downloaded the same file at the same time.
        this.bytes -= Number(this.db.get("SELECT size FROM files WHERE key = ?", key)?.size ?? 0);
        this.db.run(insert, key, size, JSON.stringify(pieces), now);
      }
    });
    await this.options.blobs.add(DOWNLOAD_CACHE_PIN, chunkDigestsOf(files));
  }

  /** Gives back reserved bytes that have not become part of a cached file. */
  release(bytes: number): void {
    this.bytes -= bytes;
  }

  private async open(): Promise<void> {
    const { blobs } = this.options;
    const isPinned = (await blobs.pins(DOWNLOAD_CACHE_PIN)).length > 0;
    if (!isPinned)
      await blobs.add(
        DOWNLOAD_CACHE_PIN,
        chunkDigestsOf(this.db.all("SELECT * FROM files").map(fileFromRow)),
      );
    await blobs.drop(await blobs.pins(`${TEMPORARY_PIN_PREFIX}download-`));
  }

  /** Removes files from the cache. Their chunks stay in the store while a lease uses them. */
  private async forget(files: readonly StoredFile[]): Promise<void> {
    for (const { key, size } of files)
      if (this.db.run("DELETE FROM files WHERE key = ?", key) > 0) this.bytes -= size;
    if (files.length > 0) await this.options.blobs.remove(DOWNLOAD_CACHE_PIN, chunkDigestsOf(files));
  }

  /** Evicts the least recently used files until `bytes` are freed, at most 256 files per call. */
  private async dropOldest(bytes: number, busySince: number): Promise<void> {
    const { maxBytes } = this.options;
    const files: StoredFile[] = [];
    let freed = 0;
    for (const file of this.db.all(OLDEST_FILES_SQL, busySince).map(fileFromRow)) {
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

const fileFromRow = ({ key, size, pieces }: Row): StoredFile => ({
  key: String(key),
  size: Number(size),
  pieces: JSON.parse(String(pieces)) as ChunkRanges,
});

const chunkDigestsOf = (files: readonly StoredFile[]): Digest[] => [
  ...new Set(files.flatMap(({ pieces }) => pieces.map(([part]) => part))),
];
