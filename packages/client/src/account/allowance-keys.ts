import type { Deployment } from "@dekuper/protocol";
import { hkdf } from "@noble/hashes/hkdf.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToBigInt, hexToBytes, numberToBytes } from "viem";
import { type SpendingKey, spendingKeyOf } from "../model/keys.ts";

/** Size of a secret, and of an entry in a list on the chain. */
export const WORD_BYTES = 32;
const text = new TextEncoder();

/** The secret from which all allowances of one key in one market follow. It does not give that key. */
export type Root = Uint8Array;

/** A root's lists on the chain: the names of its allowances, and the roots of the keys that its own has replaced. */
export type ListKind = "names" | "roots";

const derive = (secret: Uint8Array, purpose: string, salt?: Uint8Array): Uint8Array =>
  hkdf(sha256, secret, salt, text.encode(`dekuper allowance ${purpose}`), WORD_BYTES);

export function rootOf(key: SpendingKey, { chainId, taskRegistry }: Deployment): Root {
  return derive(key.reveal(), `root ${chainId}`, hexToBytes(taskRegistry));
}

/** Derives the key of the allowance at a position, from 0. Its address takes a millisecond, so that waits until it is needed. */
export function allowanceKeyOf(root: Root, position: number): SpendingKey {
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

/** Derives the key whose first permit closes an allowance. Only its holder and its parent can. */
export const closerOf = (allowance: SpendingKey): SpendingKey =>
  spendingKeyOf(derive(allowance.reveal(), "closer"));

/** Derives the key that owns a list. It never holds tokens or coin. */
export const listKeyOf = (root: Root, kind: ListKind): SpendingKey =>
  spendingKeyOf(derive(root, `list of ${kind}`));

const maskOf = (root: Root, kind: ListKind, position: number): bigint =>
  bytesToBigInt(derive(root, `mask of ${kind} ${position}`));

/** Encrypts up to 32 bytes for one position of a list. */
export function sealEntry(root: Root, kind: ListKind, position: number, bytes: Uint8Array): bigint {
  const word = new Uint8Array(WORD_BYTES);
  word.set(bytes);
  return bytesToBigInt(word) ^ maskOf(root, kind, position);
}

/** Decrypts an entry. Zeros fill it up to 32 bytes. */
export function openEntry(root: Root, kind: ListKind, position: number, entry: bigint): Uint8Array {
  return numberToBytes(entry ^ maskOf(root, kind, position), { size: WORD_BYTES });
}
