/**
 * The layout of an encrypted chunk: `version || salt (32) || label (32) || AES-256-GCM || tag (16)`. This file imports
 * nothing, so that encryption threads start quickly.
 */

/** Maximum plaintext size of a chunk, in bytes. */
export const MAX_PART_BYTES = 8 * 2 ** 20;

export const KEY_BYTES = 32;
export const CHUNK_FORMAT_VERSION = 1;
export const HEADER_BYTES = 1 + 2 * KEY_BYTES;
export const NONCE_BYTES = 12;
export const TAG_BYTES = 16;
/** The number of bytes that encryption adds to a chunk. */
export const OVERHEAD_BYTES = HEADER_BYTES + TAG_BYTES;
/** Maximum size of an encrypted chunk, in bytes. */
export const MAX_SEALED_BYTES = MAX_PART_BYTES + OVERHEAD_BYTES;

/** The HKDF `info` strings of the two subkeys that are derived from the task's key. */
export const SUBKEY_NAMES = { data: "dekuper task data 1", labels: "dekuper task labels 1" } as const;

/** Returns the encrypted size of a chunk, given its plaintext size. */
export const sealedSize = (plain: number): number => plain + OVERHEAD_BYTES;
