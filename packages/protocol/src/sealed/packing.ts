import { MAX_PART_BYTES } from "./part-format.ts";
import type { TreeFile } from "./tree.ts";

/** Files of at least this size get chunks of their own. Smaller files are packed together. */
export const LARGE_FILE_BYTES = 2 ** 20;
/** The minimum chunk size with content-defined chunking. The average chunk is about three times as large. */
const MIN_CONTENT_DEFINED_CHUNK_BYTES = 2 ** 19;

/** An input file that supports repeated random-access reads. */
export interface SourceFile
  extends Pick<TreeFile, "path" | "mode" | "mtime" | "size" | "work" | "unfinished" | "rank"> {
  /** Reads `length` bytes at `offset`. It returns fewer only at the end of the file. */
  read(offset: number, length: number): Uint8Array | Promise<Uint8Array>;
  /** The absolute path, if the file is on a disk that worker threads can read. */
  readonly onDisk?: string | undefined;
  /** @internal True if that path lasts only until the run is stored. */
  readonly isTemporary?: true | undefined;
  /** A value that changes whenever the content changes. Unset if changes can be detected only by reading the file. */
  readonly version?: string | undefined;
  /** Disk space of a sparse file, in bytes. Default: its size. */
  readonly room?: number | undefined;
  /** Tells whether a range of a sparse file holds only zeros. */
  isHole?(offset: number, length: number): Promise<boolean>;
  /** Tells whether the file's existing bytes may have changed since it was listed. Appending does not count. */
  isRewritten?(): Promise<boolean>;
}

/** A byte range of a file that is stored in a single chunk. */
export interface Piece {
  readonly file: SourceFile;
  readonly offset: number;
  readonly length: number;
}

/**
 * Splits files into chunks. With `isSteady`, boundaries are content-defined, so adding or changing a file affects only
 * nearby chunks. Files for different worker ranks never share a chunk.
 */
export function* packIntoChunks(
  files: readonly SourceFile[],
  isSteady: boolean,
): Generator<readonly Piece[]> {
  for (const share of Map.groupBy(files, ({ rank }) => rank).values())
    yield* packFilesOfRank(share, isSteady);
}

function* packFilesOfRank(files: readonly SourceFile[], isSteady: boolean): Generator<readonly Piece[]> {
  let shared: Piece[] = [];
  let filled = 0;
  for (const file of files) {
    if (file.size >= LARGE_FILE_BYTES) {
      for (let offset = 0; offset < file.size; offset += MAX_PART_BYTES)
        yield [{ file, offset, length: Math.min(MAX_PART_BYTES, file.size - offset) }];
    } else if (file.size > 0) {
      if (
        filled + file.size > MAX_PART_BYTES ||
        (isSteady && filled >= MIN_CONTENT_DEFINED_CHUNK_BYTES && isChunkBoundary(file))
      ) {
        yield shared;
        shared = [];
        filled = 0;
      }
      shared.push({ file, offset: 0, length: file.size });
      filled += file.size;
    }
  }
  if (shared.length > 0) yield shared;
}

/**
 * Content-defined chunking: a hash of the file's path decides whether it starts a chunk, with a probability that grows
 * with its size.
 */
function isChunkBoundary({ path, size }: SourceFile): boolean {
  let hash = 0x811c9dc5; // FNV-1a
  for (let at = 0; at < path.length; at++) hash = Math.imul(hash ^ path.charCodeAt(at), 0x01000193);
  const share = (Math.imul(hash ^ (hash >>> 16), 0x85ebca6b) >>> 0) / 2 ** 32;
  return share < 2 ** Math.round(Math.log2(size)) / (2 * MIN_CONTENT_DEFINED_CHUNK_BYTES);
}
