/** The limits of one tree: see docs/inputs.md. agent/internal/sealed/listing.go has them as well. */

/** Maximum number of files, links and folders. */
export const MAX_TREE_ENTRIES = 2 ** 22;
/** Maximum length of all paths and links' targets together, in bytes. */
export const MAX_TREE_PATH_BYTES = 2 ** 29;
/** Maximum number of parts of an index. It holds any tree within the limits above. */
export const MAX_INDEX_PARTS = 256;

/** Inputs with more entries than this need the feature `many-files`: a released agent has 192 MiB. */
export const MANY_ENTRIES = 250_000;

/** Returns what an agent may need of the task's `memory` to open a tree, in bytes. */
export const listBytesOf = (entries: number, pathBytes: number): number => 640 * entries + 3 * pathBytes;
