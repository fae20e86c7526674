/**
 * Key derivation for allowances. An account's key yields one root secret per market, and the root yields every allowance's
 * key, the keys that own the on-chain lists, and the masks that encrypt the lists' entries. So the account's key is enough
 * to recover all of its allowances. Derivation is one-way (HKDF): an allowance's holder cannot compute the parent's key or
 * a sibling's.
 */

import type { Deployment } from "@dekuper/protocol";
import { hkdf } from "@noble/hashes/hkdf.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToBigInt, hexToBytes, numberToBytes } from "viem";
import { type SpendingKey, spendingKeyOf } from "../model/keys.ts";

/** Size of a derived secret, and of an entry in an on-chain list. */
export const WORD_BYTES = 32;
const textEncoder = new TextEncoder();

/** The secret from which all allowances of one key in one market are derived. It does not reveal that key. */
export type RootSecret = Uint8Array;

/** Each root has two on-chain lists: the names of its allowances, and the roots of the account's former keys. */
export type ListKind = "names" | "roots";

const derive = (secret: Uint8Array, purpose: string, salt?: Uint8Array): Uint8Array =>
  hkdf(sha256, secret, salt, textEncoder.encode(`dekuper allowance ${purpose}`), WORD_BYTES);

export function deriveRootSecret(key: SpendingKey, { chainId, taskRegistry }: Deployment): RootSecret {
  return derive(key.reveal(), `root ${chainId}`, hexToBytes(taskRegistry));
}

/** Derives the key of the allowance at a zero-based position. The address takes a millisecond, so it is computed lazily. */
export function allowanceKeyOf(root: RootSecret, position: number): SpendingKey {
  const secret = derive(root, `key ${position}`);
  let key: SpendingKey | undefined;
  return {
    get account() {
      key ??= spendingKeyOf(secret);
      return key.account;
    },
    reveal: () => secret.slice(),
  };
}

/** Derives the key whose first permit marks an allowance as closed. Only the holder and the parent can derive it. */
export const closingKeyOf = (allowance: SpendingKey): SpendingKey =>
  spendingKeyOf(derive(allowance.reveal(), "closer"));

/** Derives the key that owns an on-chain list. This key never holds tokens or coin. */
export const listKeyOf = (root: RootSecret, kind: ListKind): SpendingKey =>
  spendingKeyOf(derive(root, `list of ${kind}`));

const maskOf = (root: RootSecret, kind: ListKind, position: number): bigint =>
  bytesToBigInt(derive(root, `mask of ${kind} ${position}`));

/** Encrypts up to 32 bytes for one position of a list. */
export function encryptEntry(root: RootSecret, kind: ListKind, position: number, bytes: Uint8Array): bigint {
  const word = new Uint8Array(WORD_BYTES);
  word.set(bytes);
  return bytesToBigInt(word) ^ maskOf(root, kind, position);
}

/** Decrypts a list entry. The result is zero-padded to 32 bytes. */
export function decryptEntry(root: RootSecret, kind: ListKind, position: number, entry: bigint): Uint8Array {
  return numberToBytes(entry ^ maskOf(root, kind, position), { size: WORD_BYTES });
}
