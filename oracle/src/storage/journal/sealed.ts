import { createCipheriv, createDecipheriv, randomBytes } from "node:crypto";
import { setImmediate } from "node:timers/promises";
import { bytesToHex, type Hex, hexToBytes } from "viem";

const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/**
 * Encrypts bytes with AES-256-GCM for storage on this node's disk.
 * @param secret the 32-byte key
 * @param place associated data that says where the bytes belong; decryption fails with any other value
 */
export function encrypt(secret: Uint8Array, plain: Uint8Array, place = ""): Uint8Array {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv("aes-256-gcm", secret, nonce).setAAD(Buffer.from(place));
  const sealed = [cipher.update(plain), cipher.final()];
  return Buffer.concat([nonce, cipher.getAuthTag(), ...sealed]);
}

/** Encrypts many megabytes with AES-256-GCM, yielding to the event loop after each piece. */
export async function encryptInPieces(
  secret: Uint8Array,
  plain: readonly Uint8Array[],
): Promise<Uint8Array[]> {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv("aes-256-gcm", secret, nonce);
  const sealed: Uint8Array[] = [];
  for (const piece of plain) sealed.push(await setImmediate(cipher.update(piece)));
  sealed.push(cipher.final());
  return [nonce, cipher.getAuthTag(), ...sealed];
}

/** Decrypts bytes that this module encrypted. Throws if `secret` or `place` differs from the value used then. */
export function decrypt(secret: Uint8Array, sealed: Uint8Array, place = ""): Buffer {
  const decipher = createDecipheriv("aes-256-gcm", secret, sealed.subarray(0, NONCE_BYTES))
    .setAAD(Buffer.from(place))
    .setAuthTag(sealed.subarray(NONCE_BYTES, NONCE_BYTES + TAG_BYTES));
  return Buffer.concat([decipher.update(sealed.subarray(NONCE_BYTES + TAG_BYTES)), decipher.final()]);
}

export const encryptText = (secret: Uint8Array, text: string): Hex =>
  bytesToHex(encrypt(secret, Buffer.from(text)));

export const decryptText = (secret: Uint8Array, sealed: Hex): string =>
  decrypt(secret, hexToBytes(sealed)).toString();
