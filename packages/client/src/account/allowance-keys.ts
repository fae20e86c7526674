/**
 * Key derivation for allowances. An account's key yields one root secret per market, and the root yields every allowance's
 * key and the masks that encrypt what the chain stores about them. So the account's key is enough
 * to recover all of its allowances. Derivation is one-way (HKDF): an allowance's holder cannot compute the parent's key or
 * a sibling's.
 */

import type { Deployment } from "@dekuper/protocol";
import { hkdf } from "@noble/hashes/hkdf.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, type Hex, hexToBytes } from "viem";
import { type SpendingKey, spendingKeyOf } from "../model/keys.ts";

/** Size of a derived secret, and of an encrypted name. */
export const WORD_BYTES = 32;
const textEncoder = new TextEncoder();

/** The secret from which all allowances of one key in one market are derived. It does not reveal that key. */
export type RootSecret = Uint8Array;

const derive = (secret: Uint8Array, purpose: string, salt?: Uint8Array): Uint8Array =>
  hkdf(sha256, secret, salt, textEncoder.encode(`dekuper allowance ${purpose}`), WORD_BYTES);

export function deriveRootSecret(key: SpendingKey, { chainId, taskRegistry }: Deployment): RootSecret {
  return derive(key.reveal(), `root ${chainId}`, hexToBytes(taskRegistry));
}

/** Identifies a root without revealing it. */
export const idOfRoot = (root: RootSecret): string => bytesToHex(derive(root, "id").subarray(0, 12));

/** Derives a key. Its address takes a millisecond, so it is computed lazily. */
export function deriveKey(from: Uint8Array, purpose: string): SpendingKey {
  const secret = derive(from, purpose);
  let key: SpendingKey | undefined;
  return {
    get account() {
      key ??= spendingKeyOf(secret);
      return key.account;
    },
    reveal: () => secret.slice(),
  };
}

/** Encrypts or decrypts up to 32 bytes with a one-time pad, so each `label` may hide only one value. Pads with zeros. */
export const masked = (root: RootSecret, label: string, bytes: Uint8Array): Uint8Array =>
  derive(root, `mask of ${label}`).map((byte, at) => byte ^ (bytes[at] ?? 0));

export const encryptName = (root: RootSecret, label: string, name: string): Hex =>
  bytesToHex(masked(root, label, textEncoder.encode(name)));

export const decryptName = (root: RootSecret, label: string, hidden: Hex): string =>
  new TextDecoder().decode(masked(root, label, hexToBytes(hidden))).replace(/\0+$/, "");
