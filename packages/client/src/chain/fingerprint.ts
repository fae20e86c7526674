import { type Hex, keccak256 } from "viem";

/** Identifies the code of a contract, whatever the deployment. */
export interface Fingerprint {
  readonly hash: Hex;
  /** For each immutable value, the offsets of the 32 bytes at which the code has it. */
  readonly immutables: readonly (readonly number[])[];
}

/** The code of one revision of the contracts. */
export interface KnownRevision {
  readonly revision: number;
  /** Fingerprint of the code that deploys all three, without the constructor's arguments. */
  readonly creation: Hex;
  readonly taskRegistry: Fingerprint;
  readonly nodeRegistry: Fingerprint;
  readonly paymentEscrow: Fingerprint;
}

/** The compiler's digest of the sources, which changes with every comment and never runs. */
const METADATA = /(?<=a264697066735822)[0-9a-f]{68}(?=64736f6c6343)/g;
const WORD = 64;

/** Hashes code without its metadata and its immutable values. Returns undefined if an immutable has two values. */
export function hashOfCode(code: Hex, immutables: Fingerprint["immutables"] = []): Hex | undefined {
  let digits = code.slice(2).toLowerCase();
  for (const offsets of immutables) {
    if (new Set(offsets.map((at) => digits.slice(2 * at, 2 * at + WORD))).size > 1) return undefined;
    for (const at of offsets)
      digits = digits.slice(0, 2 * at) + "0".repeat(WORD) + digits.slice(2 * at + WORD);
  }
  return keccak256(`0x${digits.replace(METADATA, "0".repeat(68))}`);
}
