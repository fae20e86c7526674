import { hkdf } from "@noble/hashes/hkdf.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { type Address, bytesToHex, encodeAbiParameters, type Hex, hexToBytes, keccak256 } from "viem";
import { z } from "zod";
import { hex32, unixSeconds } from "../base/codecs.ts";

/** Maximum number of leases of one task. */
export const MAX_LEASES = 64;
/** Minimum time that is paid if the consumer stops a lease or the node delivers a result, in seconds. */
export const MIN_SECONDS = 60;
/** Time that a node has to claim its pay once no more money is locked for it, seconds. */
export const CLAIM_SECONDS = 86_400;
/** Time after the command's time limit in which the node hands over the result, seconds. */
export const HAND_OVER_SECONDS = 600;
/** Time that nodes want to be paid in advance, in seconds. A shorter order is prepaid as a whole. */
export const PREPAID_SECONDS = 3_600;

/** Time for which a node keeps a result that no client has fetched, in seconds. */
export const KEPT_SECONDS = 7 * 86_400;
/** Time for which a node keeps a result after a client has confirmed that it has saved all of it, in seconds. */
export const KEPT_FETCHED_SECONDS = 86_400;

/** What a consumer orders on chain: TaskRegistry's `Order`, field by field. */
export const orderSchema = z.object({
  specDigest: hex32,
  /** The run's name, encrypted by `hideName`. */
  label: hex32,
  /** Longest time that the leases can last, seconds: the command's time limit and `HAND_OVER_SECONDS`. */
  duration: unixSeconds.min(1),
  /** Time that each lease keeps paid ahead, seconds. */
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

/** A task's id, before or after it is ordered: TaskRegistry's `taskIdOf`. */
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
  return bytesToHex(mask(bytes, key, specDigest));
}

/** Decrypts a name that `hideName` encrypted. Another key gives nonsense. */
export function showName(label: Hex, key: Uint8Array, specDigest: Hex): string {
  const bytes = mask(hexToBytes(label), key, specDigest);
  const end = bytes.indexOf(0);
  return new TextDecoder().decode(end < 0 ? bytes : bytes.subarray(0, end));
}

function mask(bytes: Uint8Array, key: Uint8Array, specDigest: Hex): Uint8Array {
  const info = new TextEncoder().encode("dekuper label");
  const stream = hkdf(sha256, key, hexToBytes(specDigest), info, LABEL_BYTES);
  return bytes.map((byte, index) => byte ^ (stream[index] ?? 0));
}
