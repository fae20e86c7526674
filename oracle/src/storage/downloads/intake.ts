import { type Digest, inParallel, MAX_PART_BYTES } from "@dekuper/protocol";
import { type DownloadContext, streamRemoteFile } from "./content.ts";
import type { RemoteFile } from "./listing.ts";

/** Files of at least this size get their own chunks. Smaller files are packed into shared chunks. */
const LARGE_FILE_THRESHOLD_BYTES = 2 ** 20;
/** Number of files that are downloaded at the same time. */
const SMALL_FILE_CONCURRENCY = 24;
const LARGE_FILE_CONCURRENCY = 4;

/** Where a file's content is stored, as a list of [chunk digest, offset in the decrypted chunk, length]. */
export type ChunkRanges = readonly (readonly [Digest, number, number])[];

/** A downloaded file in the node's chunk store. */
export interface StoredFile {
  readonly key: string;
  /** The file's size, in bytes. */
  readonly size: number;
  readonly pieces: ChunkRanges;
}

export interface DownloadFilesDeps extends DownloadContext {
  /** Encrypts and stores a chunk. The caller may reuse the buffer afterwards. */
  readonly keep: (plain: Uint8Array) => Promise<Digest>;
  /** Called when files are fully stored and verified. */
  readonly onStored: (files: readonly StoredFile[]) => Promise<void>;
  /** Called with the number of bytes just received. It may throw to abort the download. */
  readonly onBytes: (bytes: number) => void;
}

/** Downloads files and stores them as encrypted chunks. The first failure cancels the other downloads. */
export async function downloadFiles(files: readonly RemoteFile[], given: DownloadFilesDeps): Promise<void> {
  const failed = new AbortController();
  const deps = { ...given, signal: AbortSignal.any([given.signal, failed.signal]) };
  const orEnd = (take: (file: RemoteFile) => Promise<void>) => (file: RemoteFile) =>
    take(file).catch((error: unknown) => {
      failed.abort(error);
      throw failed.signal.reason; // Report the first error, not the cancellations it caused.
    });
  const isSmall = ({ size }: RemoteFile) => size !== undefined && size < LARGE_FILE_THRESHOLD_BYTES;
  const shared = new SmallFilePacker(deps);
  const takeSmall = async (file: RemoteFile) => {
    const pieces: Buffer[] = [];
    for await (const bytes of streamRemoteFile(file, deps)) {
      deps.onBytes(bytes.length);
      pieces.push(bytes);
    }
    await shared.add(file.key, Buffer.concat(pieces));
  };
  await inParallel(files.filter(isSmall), SMALL_FILE_CONCURRENCY, orEnd(takeSmall));
  await shared.close();
  const large = files.filter((file) => !isSmall(file));
  await inParallel(
    large,
    LARGE_FILE_CONCURRENCY,
    orEnd((file) => downloadLargeFile(file, deps)),
  );
}

async function downloadLargeFile(file: RemoteFile, deps: DownloadFilesDeps): Promise<void> {
  const part = Buffer.allocUnsafe(MAX_PART_BYTES);
  const pieces: [Digest, number, number][] = [];
  let filled = 0;
  const keep = async () => {
    pieces.push([await deps.keep(part.subarray(0, filled)), 0, filled]);
    filled = 0;
  };
  for await (const bytes of streamRemoteFile(file, deps)) {
    deps.onBytes(bytes.length);
    for (let at = 0; at < bytes.length; ) {
      const copied = bytes.copy(part, filled, at);
      at += copied;
      filled += copied;
      if (filled === part.length) await keep();
    }
  }
  if (filled > 0) await keep();
  const size = pieces.reduce((sum, [, , length]) => sum + length, 0);
  await deps.onStored([{ key: file.key, size, pieces }]);
}

/** Packs small files into shared chunks. */
class SmallFilePacker {
  private readonly deps: Pick<DownloadFilesDeps, "keep" | "onStored">;
  private part = Buffer.allocUnsafe(MAX_PART_BYTES);
  private filled = 0;
  private files: { readonly key: string; readonly at: number; readonly size: number }[] = [];

  constructor(deps: Pick<DownloadFilesDeps, "keep" | "onStored">) {
    this.deps = deps;
  }

  async add(key: string, bytes: Buffer): Promise<void> {
    const full = this.filled + bytes.length > this.part.length ? this.close() : undefined;
    bytes.copy(this.part, this.filled);
    this.files.push({ key, at: this.filled, size: bytes.length });
    this.filled += bytes.length;
    await full;
  }

  /** Stores the current chunk, and immediately starts a new one. */
  async close(): Promise<void> {
    const { part, filled, files } = this;
    if (files.length === 0) return;
    this.part = Buffer.allocUnsafe(MAX_PART_BYTES);
    this.filled = 0;
    this.files = [];
    const name = filled > 0 ? await this.deps.keep(part.subarray(0, filled)) : undefined;
    const piecesOf = (at: number, size: number): ChunkRanges =>
      name === undefined || size === 0 ? [] : [[name, at, size]];
    await this.deps.onStored(files.map(({ key, at, size }) => ({ key, size, pieces: piecesOf(at, size) })));
  }
}
