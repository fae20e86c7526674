/** Size limits for one encrypted file tree (see docs/reference/projects.md). Keep them in sync with agent/internal/sealed/listing.go. */

/** Maximum number of files, symlinks and folders in a tree. */
export const MAX_TREE_ENTRIES = 2 ** 22;
/** Maximum total length of all paths and symlink targets, in bytes. */
export const MAX_TREE_PATH_BYTES = 2 ** 29;
/** Maximum number of chunks in a tree's index. This is enough for any tree within the entry and path limits. */
export const MAX_INDEX_CHUNKS = 256;

/** A list of more entries than this takes a noticeable part of the task's memory: see `listBytesOf`. */
export const MANY_ENTRIES = 250_000;

/** Estimates how much of the task's `memory` the in-pod agent needs to load a tree's file list, in bytes. */
export const listBytesOf = (entries: number, pathBytes: number): number => 640 * entries + 3 * pathBytes;
