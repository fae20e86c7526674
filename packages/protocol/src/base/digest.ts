import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, type Hex, hexToBytes } from "viem";

/** A salted or plain sha-256, 32 bytes. */
export type Digest = Hex;

/** sha-256 of the parts, one after the other. */
export function digestOf(...parts: Uint8Array[]): Digest {
  const hash = sha256.create();
  for (const part of parts) hash.update(part);
  return bytesToHex(hash.digest());
}

/** `sha256(salt || bytes)`; the salt is the task's, 32 bytes. */
export function saltedDigest(salt: Hex, bytes: Uint8Array): Digest {
  return digestOf(hexToBytes(salt, { size: 32 }), bytes);
}
