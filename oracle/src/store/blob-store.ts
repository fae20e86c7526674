import { randomUUID } from "node:crypto";
import { rmSync } from "node:fs";
import { mkdir, readdir, readFile, rename, rm, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { setImmediate as yieldToOthers } from "node:timers/promises";
import { DekuperError, type Digest, MAX_SEALED_BYTES } from "@dekuper/protocol";
import { diskError } from "../journal/database.ts";
import { FolderSync } from "./folder-sync.ts";
import { PartIndex, SELF } from "./part-index.ts";
import { writeSynced } from "./write-synced.ts";

/** Limits for consumers' parts that no lease needs yet. Parts that this node creates do not count. */
export interface BlobQuotas {
  /**
   * Maximum size for all consumers together, in bytes [128 GiB]. If it is exceeded, parts of the consumer
   * with the most data are deleted first.
   */
  readonly totalBytes: number;
  /** Maximum number of parts of one consumer [65,536]. */
  readonly ownerParts: number;
  /** How long to keep a part that no lease needs, in seconds [3 hours]. */
  readonly looseSeconds: number;
  /** Disk space to keep free, in bytes [1 GiB]. */
  readonly minFreeBytes: number;
}

const GIB = 2 ** 30;
export const DEFAULT_BLOB_QUOTAS: BlobQuotas = {
  totalBytes: 128 * GIB,
  ownerParts: 65_536,
  looseSeconds: 3 * 3600,
  minFreeBytes: GIB,
};

/** Returns quotas with room for the largest inputs that the node accepts. Parts with contents have about 1 MiB or more. */
export const quotasFor = (maxInputBytes: number): Partial<BlobQuotas> => ({
  totalBytes: Math.max(DEFAULT_BLOB_QUOTAS.totalBytes, maxInputBytes + GIB),
  ownerParts: Math.max(DEFAULT_BLOB_QUOTAS.ownerParts, Math.ceil(maxInputBytes / 2 ** 20)),
});

/** Number of parts to delete before letting other work run. */
const SWEPT_AT_ONCE = 64;

interface NewPart {
  readonly name: Digest;
  /** In the inbox. */
  readonly file: string;
  readonly size: number;
  readonly owner: string;
}

interface Arrival extends Pick<NewPart, "size" | "owner"> {
  readonly stored: Promise<void>;
}

/**
 * Opens the folder of sealed parts. A file gets its final name only after its bytes were verified and synced,
 * so every named file is correct, even after kill -9. If index and files differ, the index is corrected.
 */
export async function createBlobStore(options: {
  readonly dir: string;
  /** Milliseconds. */
  readonly clock?: { now(): number };
  readonly quotas?: Partial<BlobQuotas>;
}): Promise<BlobStore> {
  const { dir, clock = Date } = options;
  for (const folder of ["parts", "new"]) await mkdir(join(dir, folder), { recursive: true });
  const index = new PartIndex(dir);
  const store = new BlobStore(dir, clock, { ...DEFAULT_BLOB_QUOTAS, ...options.quotas }, index);
  await store.reconcile();
  return store;
}

/** Sealed parts on disk, at most `MAX_SEALED_BYTES` each, named by the sha-256 of their bytes. A part is whole or not there. */
export class BlobStore {
  /** Folder for files that `adopt` will take. Files from before a crash are deleted. */
  readonly inbox: string;
  private readonly dir: string;
  private readonly clock: { now(): number };
  private readonly quotas: BlobQuotas;
  private readonly index: PartIndex;
  private readonly names: FolderSync;
  /** Parts that are being written. */
  private readonly arriving = new Map<Digest, Arrival>();

  constructor(dir: string, clock: { now(): number }, quotas: BlobQuotas, index: PartIndex) {
    this.dir = dir;
    this.inbox = join(dir, "new");
    this.clock = clock;
    this.quotas = quotas;
    this.index = index;
    this.names = new FolderSync(join(dir, "parts"));
  }

  async close(): Promise<void> {
    await Promise.allSettled([...this.arriving.values()].map(({ stored }) => stored));
    this.index.close();
  }

  /** Repairs the index after a crash: adds rows for files without one, and deletes rows without a file and incomplete files. */
  async reconcile(): Promise<void> {
    const known = new Set(this.index.names());
    for (const file of await readdir(join(this.dir, "parts"))) {
      const name: Digest = `0x${file}`;
      if (known.delete(name)) continue;
      const { size } = await stat(this.path(name));
      this.index.insert({ name, size, owner: SELF, touched: this.seconds() });
    }
    for (const missing of known) this.index.delete(missing);
    for (const file of await readdir(this.inbox)) await rm(join(this.inbox, file));
  }

  /** Tells whether the store has a part. If so, keeps it for some more hours, unless other consumers need the space. */
  async has(name: Digest): Promise<boolean> {
    return this.index.touch(name, this.seconds());
  }

  /** Throws `BLOB_NOT_FOUND`. */
  async read(name: Digest): Promise<Uint8Array> {
    return readFile(await this.fileOf(name)).catch((error: NodeJS.ErrnoException) => {
      throw error.code === "ENOENT" ? notHere(name) : error;
    });
  }

  /** Path of a part's file, to be opened at once. Throws `BLOB_NOT_FOUND`. */
  async fileOf(name: Digest): Promise<string> {
    if (!this.index.has(name)) throw notHere(name);
    return this.path(name);
  }

  /**
   * Stores a part. It is safely on disk when the promise resolves, and stays for some hours. `retain` keeps it longer.
   * @param owner the client whose quota the bytes count towards; undefined for this node's own parts
   * Throws `BLOB_CORRUPT` if the name is wrong, `BLOB_QUOTA` or `DISK_FULL`.
   */
  async put(name: Digest, bytes: Uint8Array, owner = SELF): Promise<void> {
    if (bytes.length > MAX_SEALED_BYTES)
      throw new DekuperError(
        "BLOB_CORRUPT",
        `A part has ${bytes.length} bytes, at most ${MAX_SEALED_BYTES}.`,
      );
    // WebCrypto hashes in another thread.
    const digest = await crypto.subtle.digest("SHA-256", bytes as Uint8Array<ArrayBuffer>);
    if (`0x${Buffer.from(digest).toString("hex")}` !== name)
      throw new DekuperError("BLOB_CORRUPT", `The part's bytes are not ${name}.`);
    const file = join(this.inbox, randomUUID());
    const write = () => writeSynced(file, bytes);
    await this.take({ name, file, size: bytes.length, owner }, write);
  }

  /** Moves a synced file from the inbox into the store. Its bytes must have been verified. */
  adopt(name: Digest, file: string, size: number, owner = SELF): Promise<void> {
    return this.take({ name, file, size, owner });
  }

  /** Adds a file as a part. `write` writes it when there is room. */
  private async take(arrival: NewPart, write: () => Promise<void> = async () => undefined): Promise<void> {
    const { name, file, size, owner } = arrival;
    for (;;) {
      if (this.index.touch(name, this.seconds())) return rm(file, { force: true });
      const other = this.arriving.get(name);
      if (other === undefined) break;
      await other.stored.catch(() => undefined);
    }
    const stored = this.store(arrival, write);
    this.arriving.set(name, { size, owner, stored });
    try {
      await stored.finally(() => this.arriving.delete(name));
    } catch (error) {
      await rm(file, { force: true });
      throw diskError(error);
    }
  }

  /** Keeps parts until a Unix time, in seconds. Never shortens the time. Ignores missing parts. */
  async retain(names: readonly Digest[], until: number): Promise<void> {
    this.index.retain(names, until);
  }

  /** Keeps parts as if they had just arrived. Returns those that are here. */
  async touch(names: readonly Digest[]): Promise<readonly Digest[]> {
    return this.index.touchAll(names, this.seconds());
  }

  /** Sets how long parts stay that no lease needs: until a Unix time, in seconds. Unlike `retain`, it can shorten the time. */
  async keepUntil(names: readonly Digest[], until: number): Promise<void> {
    this.index.setTouched(names, Math.max(0, until - this.quotas.looseSeconds));
  }

  /** Returns the sealed bytes of those parts that are here. */
  sizesOf(names: readonly Digest[]): ReadonlyMap<Digest, number> {
    return this.index.sizesOf(names);
  }

  async freeBytes(): Promise<number> {
    const { bavail, bsize } = await statfs(this.dir);
    return bavail * bsize;
  }

  /** Throws `DISK_FULL` unless the disk has room for so many more bytes. */
  async requireDisk(size: number): Promise<void> {
    if ((await this.freeBytes()) - size < this.quotas.minFreeBytes)
      throw new DekuperError("DISK_FULL", "The node's disk is nearly full.");
  }

  /** Deletes expired parts. Returns their number. */
  async sweep(now: number): Promise<number> {
    const untouchedSince = now - this.quotas.looseSeconds;
    let count = 0;
    for (const name of this.index.expired(now, untouchedSince)) {
      if (!this.index.deleteExpired(name, now, untouchedSince)) continue;
      rmSync(this.path(name), { force: true });
      if (++count % SWEPT_AT_ONCE === 0) await yieldToOthers();
    }
    this.index.loosen(now);
    return count;
  }

  private async store({ name, file, size, owner }: NewPart, write: () => Promise<void>): Promise<void> {
    if (owner !== SELF) await this.makeRoom(size, owner);
    await write();
    await rename(file, this.path(name));
    await this.names.sync();
    this.index.insert({ name, size, owner, touched: this.seconds() });
  }

  /** Makes room for an arriving part. Deletes parts of consumers that use more than its owner. */
  private async makeRoom(size: number, owner: string): Promise<void> {
    const { totalBytes, ownerParts, minFreeBytes } = this.quotas;
    for (;;) {
      const disk = await statfs(this.dir);
      const use = this.index.looseUse();
      const arriving = [...this.arriving.values()].filter((part) => part.owner !== SELF);
      const ownParts = arriving.filter((part) => part.owner === owner).length;
      if ((use.find((one) => one.owner === owner)?.parts ?? 0) + ownParts > ownerParts)
        throw new DekuperError("BLOB_QUOTA", `The node keeps at most ${ownerParts} parts for a consumer.`);
      const bytes = [...use, ...arriving.map((part) => ({ bytes: part.size }))].reduce(
        (sum, one) => sum + one.bytes,
        0,
      );
      const isDiskFull = disk.bavail * disk.bsize - size < minFreeBytes;
      if (!isDiskFull && bytes <= totalBytes) return;
      const greediest = use[0]?.owner;
      const oldest = greediest === undefined ? undefined : this.index.oldestLoose(greediest);
      if (oldest === undefined || greediest === owner)
        throw isDiskFull
          ? new DekuperError("DISK_FULL", "The node's disk is nearly full.")
          : new DekuperError("BLOB_QUOTA", "The node's space for data that is not in use yet is full.");
      this.drop(oldest);
    }
  }

  /** Deletes row and file in one step, so that a concurrent `put` of the same part runs before or after it. */
  private drop(name: Digest): void {
    this.index.delete(name);
    rmSync(this.path(name), { force: true });
  }

  private path(name: Digest): string {
    return join(this.dir, "parts", name.slice(2));
  }

  private seconds(): number {
    return Math.floor(this.clock.now() / 1000);
  }
}

const notHere = (name: Digest) =>
  new DekuperError("BLOB_NOT_FOUND", `This node does not have the part ${name}.`);
