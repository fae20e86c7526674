import { HEAD_BYTES, KEY_BYTES, NONCE_BYTES, TAG_BYTES } from "./part-format.ts";

/** Bytes that are decrypted at once: they fit into the processor's cache. */
const STEP_BYTES = 128 * 1024;

/** What is needed of Node's `createDecipheriv`. */
type CreateDecipher = (name: "aes-256-gcm", key: Uint8Array, nonce: Uint8Array) => Decipher;
interface Decipher {
  setAAD(head: Uint8Array): Decipher;
  setAuthTag(tag: Uint8Array): Decipher;
  update(bytes: Uint8Array): Uint8Array;
  final(): unknown;
}

/**
 * Decrypts a sealed part with Node's own functions. Throws if a byte was changed.
 * @param memory holds the result. It has room for the sealed bytes, and may be the same memory.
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
  cipher.setAAD(sealed.slice(0, HEAD_BYTES)).setAuthTag(sealed.slice(end));
  for (let at = HEAD_BYTES; at < end; at += STEP_BYTES)
    memory.set(cipher.update(sealed.subarray(at, Math.min(at + STEP_BYTES, end))), at);
  cipher.final();
  return openedIn(memory.subarray(0, sealed.length));
}

/** Where a part's plain bytes are in the memory that it was opened in. */
export function openedIn(memory: Uint8Array): Uint8Array {
  return memory.subarray(HEAD_BYTES, memory.length - TAG_BYTES);
}
