import { type Hex, keccak256 } from "viem";

/** Identifies a contract's bytecode, independently of the values that differ between deployments. */
export interface Fingerprint {
  readonly hash: Hex;
  /** For each immutable variable, the byte offsets at which its 32-byte value appears in the bytecode. */
  readonly immutables: readonly (readonly number[])[];
}

/** The fingerprints of one revision of the contracts. */
export interface KnownRevision {
  readonly revision: number;
  /** Hash of the creation code that deploys all three contracts, without the constructor's arguments. */
  readonly creation: Hex;
  readonly taskRegistry: Fingerprint;
  readonly nodeRegistry: Fingerprint;
  readonly paymentEscrow: Fingerprint;
}

/** Matches the source hash that the compiler embeds. It is never executed, and changes even when only a comment does. */
const METADATA_HASH_PATTERN = /(?<=a264697066735822)[0-9a-f]{68}(?=64736f6c6343)/g;
const WORD_HEX_DIGITS = 64;

/** Hashes bytecode with its metadata and immutables zeroed. Returns undefined if the copies of an immutable differ. */
export function hashOfCode(code: Hex, immutables: Fingerprint["immutables"] = []): Hex | undefined {
  let digits = code.slice(2).toLowerCase();
  for (const offsets of immutables) {
    if (new Set(offsets.map((at) => digits.slice(2 * at, 2 * at + WORD_HEX_DIGITS))).size > 1)
      return undefined;
    for (const at of offsets)
      digits = digits.slice(0, 2 * at) + "0".repeat(WORD_HEX_DIGITS) + digits.slice(2 * at + WORD_HEX_DIGITS);
  }
  return keccak256(`0x${digits.replace(METADATA_HASH_PATTERN, "0".repeat(68))}`);
}
