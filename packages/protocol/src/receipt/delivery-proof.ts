/**
 * Ties the root of a result's files to `delivery`, the SHA-256 of the encrypted bundle, which the node signs and the chain
 * records. The node pads the bundle so that its ciphertext ends with that root. A proof is the end of the bundle, with
 * SHA-256's state before it: anybody can finish the hash, and learns nothing about the rest.
 *
 * Two simpler designs fail. A new field of the statement is outside its EIP-712 signature.
 * And a proof cannot show the whole bundle, which begins with the salt that keeps the spec's on-chain digest unguessable.
 */

import { _SHA256 } from "@noble/hashes/sha2.js";
import { bytesToHex, concatBytes, type Hex, hexToBytes, stringToBytes } from "viem";
import { z } from "zod";
import { count, hex32 } from "../base/codecs.ts";
import type { Digest } from "../base/digest.ts";
import { MAX_SEALED_BYTES, TAG_BYTES } from "../sealed/part-format.ts";
import type { SealedPart, TaskKey } from "../sealed/task-key.ts";
import type { Bundle } from "../sealed/tree.ts";

const BLOCK_BYTES = 64;
/** Each byte of the padding carries one hex digit in its low four bits, so the plaintext stays between `0` and `?`. */
const PADDING_BYTES = 64;
/** How far from the end the padding starts, in the plaintext and in the encrypted chunk. */
const PLAIN_SUFFIX_BYTES = PADDING_BYTES + '"}'.length;
const SEALED_SUFFIX_BYTES = PLAIN_SUFFIX_BYTES + TAG_BYTES;

export const deliveryProofSchema = z.object({
  /** SHA-256's eight state words after the bundle's first `offset` bytes. */
  midstate: hex32,
  offset: count(MAX_SEALED_BYTES).multipleOf(BLOCK_BYTES),
  /** The rest of the encrypted bundle. */
  tail: z.string().regex(new RegExp(`^0x([0-9a-f]{2}){${SEALED_SUFFIX_BYTES},256}$`), "expected hex digits"),
});
export type DeliveryProof = z.output<typeof deliveryProofSchema>;

/** Encrypts a result's bundle so that it commits to `root` in public. Readers ignore the padding, as any unknown field. */
export async function sealBundleWithRoot(key: TaskKey, bundle: Bundle, root: Digest): Promise<SealedPart> {
  const plain = stringToBytes(JSON.stringify({ ...bundle, padding: "0".repeat(PADDING_BYTES) }));
  const identity = concatBytes([stringToBytes(`result ${root}`), plain]);
  // The draft only reveals the key stream. It shares the result's nonce, so it must not leave this function.
  const draft = (await key.sealAs(identity, plain)).bytes.subarray(-SEALED_SUFFIX_BYTES);
  const padding = plain.subarray(-PLAIN_SUFFIX_BYTES);
  for (const [at, digit] of [...root.slice(2)].entries())
    padding[at] = 0x30 | (((draft[at] as number) ^ Number.parseInt(digit, 16)) & 0x0f);
  return key.sealAs(identity, plain);
}

export function deliveryProofOf(sealed: Uint8Array): DeliveryProof {
  const offset = BLOCK_BYTES * Math.max(1, Math.floor((sealed.length - SEALED_SUFFIX_BYTES) / BLOCK_BYTES));
  const midstate = new ResumableSha256().update(sealed.subarray(0, offset)).midstate();
  return { midstate, offset, tail: bytesToHex(sealed.subarray(offset)) };
}

/** Returns the root that `delivery` commits to, or undefined if the proof is for another digest. */
export function provenRoot(delivery: Digest, { midstate, offset, tail }: DeliveryProof): Digest | undefined {
  const bytes = hexToBytes(tail as Hex);
  if (bytesToHex(new ResumableSha256().resume(midstate, offset).update(bytes).digest()) !== delivery)
    return undefined;
  const padding = bytes.subarray(-SEALED_SUFFIX_BYTES).subarray(0, PADDING_BYTES);
  return `0x${Array.from(padding, (byte) => (byte & 0x0f).toString(16)).join("")}`;
}

/** SHA-256 that can stop and resume between two blocks. */
class ResumableSha256 extends _SHA256 {
  midstate(): Digest {
    const words = Array.from(this.S, (word) => (word >>> 0).toString(16).padStart(8, "0"));
    return `0x${words.join("")}`;
  }

  resume(midstate: Digest, offset: number): this {
    const word = (at: number): number => Number.parseInt(midstate.slice(2 + 8 * at, 10 + 8 * at), 16);
    this.S.set(this.S.map((_, at) => word(at)));
    this.length = offset;
    return this;
  }
}
