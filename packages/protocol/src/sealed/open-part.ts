import { HEADER_BYTES, KEY_BYTES, NONCE_BYTES, TAG_BYTES } from "./part-format.ts";

/** How many bytes are decrypted per step, chosen to fit in the CPU cache. */
const CIPHER_STEP_BYTES = 128 * 1024;

/** The subset of Node's `createDecipheriv` that this module uses. */
type CreateDecipher = (name: "aes-256-gcm", key: Uint8Array, nonce: Uint8Array) => Decipher;
interface Decipher {
  setAAD(head: Uint8Array): Decipher;
  setAuthTag(tag: Uint8Array): Decipher;
  update(bytes: Uint8Array): Uint8Array;
  final(): unknown;
}

/**
 * Decrypts a chunk with Node's native crypto. Throws if the chunk has been altered.
 * @param memory The output buffer. It must be at least as large as `sealed`, and may be the same buffer.
 */
export function openPart(
  decipher: CreateDecipher,
  dataKey: Uint8Array,
  sealed: Uint8Array,
  memory: Uint8Array,
): Uint8Array {
  const end = sealed.length - TAG_BYTES;
  const nonce = sealed.slice(1 + KEY_BYTES, 1 + KEY_BYTES + NONCE_BYTES);
  const cipher = decipher("aes-256-gcm", dataKey, nonce);
  cipher.setAAD(sealed.slice(0, HEADER_BYTES)).setAuthTag(sealed.slice(end));
  for (let at = HEADER_BYTES; at < end; at += CIPHER_STEP_BYTES)
    memory.set(cipher.update(sealed.subarray(at, Math.min(at + CIPHER_STEP_BYTES, end))), at);
  cipher.final();
  return plaintextView(memory.subarray(0, sealed.length));
}

/** Returns the plaintext region of a buffer into which a chunk has been decrypted. */
export function plaintextView(memory: Uint8Array): Uint8Array {
  return memory.subarray(HEADER_BYTES, memory.length - TAG_BYTES);
}
