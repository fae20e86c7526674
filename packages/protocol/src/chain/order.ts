/**
 * The order that a consumer places on the chain, and the time limits that clients and nodes agree on. The chain sees only
 * the digest of the task spec, an encrypted name and two durations. The task id is derived from the order, so nodes can
 * quote for a task before it is ordered.
 */

import { hkdf } from "@noble/hashes/hkdf.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { type Address, bytesToHex, encodeAbiParameters, type Hex, hexToBytes, keccak256 } from "viem";
import { z } from "zod";
import { hex32, unixSeconds } from "../base/codecs.ts";

/** Maximum number of leases of one task. */
export const MAX_LEASES = 64;
/** The minimum billed time if the consumer stops a lease or the node delivers a result, in seconds. */
export const MIN_SECONDS = 60;
/** How long a node has to claim its earnings after the lease's prepaid time has ended, in seconds. */
export const CLAIM_SECONDS = 86_400;
/** Extra lease time after the command's time limit, for the node to deliver the result, in seconds. */
export const HAND_OVER_SECONDS = 600;
/** How far ahead nodes require payment, in seconds. A shorter order is prepaid in full. */
export const PREPAID_SECONDS = 3_600;

/** How long a node retains a result that no client has fetched, in seconds. */
export const KEPT_SECONDS = 30 * 86_400;
/** How long a node retains a result after a client has confirmed the complete download, in seconds. */
export const KEPT_FETCHED_SECONDS = 86_400;

/** What a consumer orders on the chain. Mirrors TaskRegistry's `Order` struct. */
export const orderSchema = z.object({
  specDigest: hex32,
  /** The run's name, encrypted by `hideName`. */
  label: hex32,
  /** The maximum lease duration in seconds: the command's time limit plus `HAND_OVER_SECONDS`. */
  duration: unixSeconds.min(1),
  /** How far in advance each lease is paid, in seconds. */
  prepaid: unixSeconds.min(1),
});
export type Order = z.output<typeof orderSchema>;

const taskIdParameters = [
  { type: "uint256" },
  { type: "address" },
  { type: "address" },
  {
    type: "tuple",
    components: [
      { name: "specDigest", type: "bytes32" },
      { name: "label", type: "bytes32" },
      { name: "duration", type: "uint32" },
      { name: "prepaid", type: "uint32" },
    ],
  },
] as const;

/** Computes a task's id exactly as TaskRegistry's `taskIdOf` does. The task need not have been ordered yet. */
export function taskIdOf(
  { chainId, taskRegistry }: { readonly chainId: number; readonly taskRegistry: Address },
  consumer: Address,
  order: Order,
): Hex {
  return keccak256(encodeAbiParameters(taskIdParameters, [BigInt(chainId), taskRegistry, consumer, order]));
}

const LABEL_BYTES = 32;

/**
 * Encrypts a run's name for the order's label, so that only the consumer's machines can read it. Cuts the
 * name after 32 bytes. `key` is the consumer's spending key, 32 bytes.
 */
export function hideName(name: string, key: Uint8Array, specDigest: Hex): Hex {
  const bytes = new Uint8Array(LABEL_BYTES);
  new TextEncoder().encodeInto(name, bytes);
  return bytesToHex(xorWithKeystream(bytes, key, specDigest));
}

/** Decrypts a name that `hideName` encrypted. A wrong key yields garbage instead of an error. */
export function showName(label: Hex, key: Uint8Array, specDigest: Hex): string {
  const bytes = xorWithKeystream(hexToBytes(label), key, specDigest);
  const end = bytes.indexOf(0);
  return new TextDecoder().decode(end < 0 ? bytes : bytes.subarray(0, end));
}

function xorWithKeystream(bytes: Uint8Array, key: Uint8Array, specDigest: Hex): Uint8Array {
  const info = new TextEncoder().encode("dekuper label");
  const stream = hkdf(sha256, key, hexToBytes(specDigest), info, LABEL_BYTES);
  return bytes.map((byte, index) => byte ^ (stream[index] ?? 0));
}
