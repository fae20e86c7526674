import { secp256k1 } from "@noble/curves/secp256k1.js";
import { type Address, bytesToHex, getAddress, type Hex, hexToBytes, keccak256 } from "viem";
import { DekuperError } from "../base/errors.ts";

/**
 * Derives a node's chain address from its public key. One secp256k1 key identifies the node both on the chain and in
 * libp2p, which stores it compressed (33 bytes). The registry stores it uncompressed, without the 0x04 prefix (64 bytes).
 */
export function addressOfPublicKey(key: Uint8Array | Hex): Address {
  const hash = keccak256(uncompressedPublicKey(key));
  return getAddress(`0x${hash.slice(-40)}`);
}

/** Converts a public key to the 64-byte uncompressed form that the node registry uses. */
export function registryPublicKey(key: Uint8Array | Hex): Hex {
  return bytesToHex(uncompressedPublicKey(key));
}

/** Converts a public key to the 33-byte compressed form that libp2p uses. */
export function compressedPublicKey(key: Uint8Array | Hex): Uint8Array {
  return secp256k1.Point.fromBytes(toSec1Encoding(key)).toBytes(true);
}

function uncompressedPublicKey(key: Uint8Array | Hex): Uint8Array {
  return secp256k1.Point.fromBytes(toSec1Encoding(key)).toBytes(false).subarray(1);
}

function toSec1Encoding(key: Uint8Array | Hex): Uint8Array {
  const bytes = typeof key === "string" ? hexToBytes(key) : key;
  if (bytes.length === 33 || bytes.length === 65) return bytes;
  if (bytes.length === 64) return Uint8Array.from([4, ...bytes]);
  throw new DekuperError(
    "MESSAGE_INVALID",
    `A secp256k1 public key has 33, 64 or 65 bytes, got ${bytes.length}.`,
  );
}
