/**
 * The layout of a sealed part: `version || salt (32) || label (32) || AES-256-GCM || tag (16)`. This file imports nothing, so that a
 * thread that seals parts starts at once.
 */

/** Maximum plain size of a part, in bytes. */
export const MAX_PART_BYTES = 8 * 2 ** 20;

export const KEY_BYTES = 32;
export const VERSION = 1;
export const HEAD_BYTES = 1 + 2 * KEY_BYTES;
export const NONCE_BYTES = 12;
export const TAG_BYTES = 16;
/** Bytes that sealing adds to a part. */
export const OVERHEAD_BYTES = HEAD_BYTES + TAG_BYTES;
/** Maximum size of a sealed part, in bytes. */
export const MAX_SEALED_BYTES = MAX_PART_BYTES + OVERHEAD_BYTES;

/** HKDF derives two keys from the task's key. These are their names. */
export const SUBKEYS = { data: "dekuper task data 1", labels: "dekuper task labels 1" } as const;

/** Size of a sealed part with so many plain bytes. */
export const sealedSize = (plain: number): number => plain + OVERHEAD_BYTES;
