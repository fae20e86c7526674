import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, type Hex, hexToBytes } from "viem";

/** A salted or plain sha-256, 32 bytes. */
export type Digest = Hex;

/** Returns the SHA-256 of the concatenated byte arrays. */
export function digestOf(...parts: Uint8Array[]): Digest {
  const hash = sha256.create();
  for (const part of parts) hash.update(part);
  return bytesToHex(hash.digest());
}

/** Returns `sha256(salt || bytes)`, where `salt` is the task's 32-byte salt. */
export function saltedDigest(salt: Hex, bytes: Uint8Array): Digest {
  return digestOf(hexToBytes(salt, { size: 32 }), bytes);
}
