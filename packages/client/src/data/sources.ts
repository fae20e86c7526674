import type { SourceFile } from "@dekuper/protocol";

const DEFAULT_FILE_MODE = 0o644;

/** Creates an input file from bytes in memory. `path` is relative to /input. */
export function bytesFile(path: string, bytes: Uint8Array): SourceFile {
  return {
    path,
    size: bytes.length,
    mode: DEFAULT_FILE_MODE,
    mtime: 0,
    read: (offset, length) => bytes.subarray(offset, offset + length),
  };
}

/** Creates an input file from a file that the user picked in a browser. `path` is relative to /input. */
export function blobFile(path: string, blob: Blob & { readonly lastModified?: number }): SourceFile {
  return {
    path,
    size: blob.size,
    mode: DEFAULT_FILE_MODE,
    mtime: blob.lastModified ?? 0,
    read: async (offset, length) => new Uint8Array(await blob.slice(offset, offset + length).arrayBuffer()),
  };
}
