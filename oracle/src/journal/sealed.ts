import { createCipheriv, createDecipheriv, randomBytes } from "node:crypto";
import { setImmediate } from "node:timers/promises";
import { bytesToHex, type Hex, hexToBytes } from "viem";

const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/**
 * Seals bytes with AES-256-GCM for this node's disk.
 * @param secret 32 bytes
 * @param place where the bytes belong: they cannot be opened as those of another place
 */
export function seal(secret: Uint8Array, plain: Uint8Array, place = ""): Uint8Array {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv("aes-256-gcm", secret, nonce).setAAD(Buffer.from(place));
  const sealed = [cipher.update(plain), cipher.final()];
  return Buffer.concat([nonce, cipher.getAuthTag(), ...sealed]);
}

/** `seal` for many megabytes. Other work gets its turn after each piece. */
export async function sealSlowly(secret: Uint8Array, plain: readonly Uint8Array[]): Promise<Uint8Array[]> {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv("aes-256-gcm", secret, nonce);
  const sealed: Uint8Array[] = [];
  for (const piece of plain) sealed.push(await setImmediate(cipher.update(piece)));
  sealed.push(cipher.final());
  return [nonce, cipher.getAuthTag(), ...sealed];
}

/** Decrypts the output of `seal`. Throws if `secret` or `place` differs. */
export function open(secret: Uint8Array, sealed: Uint8Array, place = ""): Buffer {
  const decipher = createDecipheriv("aes-256-gcm", secret, sealed.subarray(0, NONCE_BYTES))
    .setAAD(Buffer.from(place))
    .setAuthTag(sealed.subarray(NONCE_BYTES, NONCE_BYTES + TAG_BYTES));
  return Buffer.concat([decipher.update(sealed.subarray(NONCE_BYTES + TAG_BYTES)), decipher.final()]);
}

export const sealText = (secret: Uint8Array, text: string): Hex =>
  bytesToHex(seal(secret, Buffer.from(text)));

export const openText = (secret: Uint8Array, sealed: Hex): string =>
  open(secret, hexToBytes(sealed)).toString();
