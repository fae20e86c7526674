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

/**
 * Matches the source hash and the compiler's version that the compiler embeds. They are never executed, and change with a
 * comment or a compiler that leaves the code as it is.
 */
const METADATA_PATTERN = /(?<=a264697066735822)[0-9a-f]{68}64736f6c6343[0-9a-f]{6}/g;
/** What is hashed in their place: no source hash, and version 0.8.37, with which the released fingerprints were taken. */
const FIXED_METADATA = `${"0".repeat(68)}64736f6c6343000825`;
const WORD_HEX_DIGITS = 64;

/** Hashes bytecode without its metadata and immutables. Returns undefined if the copies of an immutable differ. */
export function hashOfCode(code: Hex, immutables: Fingerprint["immutables"] = []): Hex | undefined {
  let digits = code.slice(2).toLowerCase();
  for (const offsets of immutables) {
    if (new Set(offsets.map((at) => digits.slice(2 * at, 2 * at + WORD_HEX_DIGITS))).size > 1)
      return undefined;
    for (const at of offsets)
      digits = digits.slice(0, 2 * at) + "0".repeat(WORD_HEX_DIGITS) + digits.slice(2 * at + WORD_HEX_DIGITS);
  }
  return keccak256(`0x${digits.replace(METADATA_PATTERN, FIXED_METADATA)}`);
}
