/**
 * Tracks whether anyone else could compute a spending key. The state is stored per address, outside the key's record,
 * because a rewrite of that record preserves unknown fields, and could carry it over to the next key.
 */
import { isKeyOfEmptySignature, type SpendingKey } from "@dekuper/client/internal/account";
import { readText, storeText } from "../storage/kept-text.ts";

const SECRECY_STATES = [
  // The key comes from an app version that did not record how keys were created.
  "unknown",
  // The key is random, or derived from a signature made with the wallet's own private key.
  "secret",
  // The key's origin is unknown, and this browser has used a contract wallet.
  "suspect",
  // The key was derived from a contract wallet's signature, so others can compute it.
  "exposed",
  // The key is exposed, and its owner has finished replacing it.
  "retired",
] as const;

export type Secrecy = (typeof SECRECY_STATES)[number];

const storageKeyOf = ({ account }: SpendingKey): string => `dekuper.key-secrecy.${account.address}`;

export const parseSecrecy = (text: string | undefined): Secrecy =>
  SECRECY_STATES.find((state) => state === text) ?? "unknown";

export const isExposed = (secrecy: Secrecy): boolean => secrecy === "exposed" || secrecy === "retired";

export function readSecrecy(key: SpendingKey): Secrecy {
  const stored = parseSecrecy(readText(storageKeyOf(key)));
  return !isExposed(stored) && isKeyOfEmptySignature(key) ? "exposed" : stored;
}

/** Records a key's secrecy. An exposed key stays exposed, even if an older key file says otherwise. */
export function storeSecrecy(key: SpendingKey, secrecy: Secrecy): void {
  if (isExposed(secrecy) || (secrecy !== "unknown" && !isExposed(readSecrecy(key))))
    storeText(storageKeyOf(key), secrecy);
}

export function forgetSecrecy(key: SpendingKey): void {
  storeText(storageKeyOf(key), undefined);
}
