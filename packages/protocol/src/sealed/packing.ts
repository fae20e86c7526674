import { MAX_PART_BYTES } from "./part-format.ts";
import type { TreeFile } from "./tree.ts";

/** Files of at least this size, in bytes, have their own parts. Smaller ones share parts. */
export const OWN_PARTS_BYTES = 2 ** 20;
/** A steady part has at least so many bytes, and about twice as many more. */
const STEADY_BYTES = 2 ** 19;

/** A file that can be read again, at any offset. */
export interface SourceFile
  extends Pick<TreeFile, "path" | "mode" | "mtime" | "size" | "work" | "unfinished" | "rank"> {
  /** At most `length` bytes from `offset` on; fewer only where the file ends. */
  read(offset: number, length: number): Uint8Array | Promise<Uint8Array>;
  /** Absolute path, if the file lies on a disk that other threads can read. */
  readonly onDisk?: string | undefined;
  /** Changes whenever the content does. Missing if that cannot be told without reading the file. */
  readonly version?: string | undefined;
  /** Disk space of a sparse file, in bytes. Default: its size. */
  readonly room?: number | undefined;
  /** Tells whether a range of a sparse file holds only zeros. */
  isHole?(offset: number, length: number): Promise<boolean>;
  /** Tells whether the file's old bytes may have changed since it was found. More bytes at its end do not count. */
  isRewritten?(): Promise<boolean>;
}

/** Bytes of a file that lie in one part. */
export interface Piece {
  readonly file: SourceFile;
  readonly offset: number;
  readonly length: number;
}

/** Divides files into parts. With `isSteady`, a new or changed file changes only the parts next to it. No part is for two ranks. */
export function* packed(files: readonly SourceFile[], isSteady: boolean): Generator<readonly Piece[]> {
  for (const share of Map.groupBy(files, ({ rank }) => rank).values()) yield* packedShare(share, isSteady);
}

function* packedShare(files: readonly SourceFile[], isSteady: boolean): Generator<readonly Piece[]> {
  let shared: Piece[] = [];
  let filled = 0;
  for (const file of files) {
    if (file.size >= OWN_PARTS_BYTES) {
      for (let offset = 0; offset < file.size; offset += MAX_PART_BYTES)
        yield [{ file, offset, length: Math.min(MAX_PART_BYTES, file.size - offset) }];
    } else if (file.size > 0) {
      if (filled + file.size > MAX_PART_BYTES || (isSteady && filled >= STEADY_BYTES && beginsPart(file))) {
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

/** Content-defined chunking: a file decides by its own path, with a chance that grows with its size. */
function beginsPart({ path, size }: SourceFile): boolean {
  let hash = 0x811c9dc5; // FNV-1a
  for (let at = 0; at < path.length; at++) hash = Math.imul(hash ^ path.charCodeAt(at), 0x01000193);
  const share = (Math.imul(hash ^ (hash >>> 16), 0x85ebca6b) >>> 0) / 2 ** 32;
  return share < 2 ** Math.round(Math.log2(size)) / (2 * STEADY_BYTES);
}
