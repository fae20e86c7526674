/**
 * What this browser knows about who else can compute a key. It has a slot for each address, outside the key's record, because an
 * older app would carry an unknown field of that record over to the next key.
 */
import { isKeyOfEmptySignature, type SpendingKey } from "@dekuper/client/internal";
import { keepText, readText } from "../storage/kept-text.ts";

const STATES = [
  // Stored or saved by an app that did not record where its keys came from.
  "unknown",
  // Random, or derived from a signature of the wallet's own private key.
  "secret",
  // Of unknown origin, in a browser that has used a contract wallet.
  "suspect",
  // Derived from a contract wallet's signature.
  "exposed",
  // Exposed, and its owner has finished the rotation.
  "retired",
] as const;

export type Secrecy = (typeof STATES)[number];

const slotOf = ({ account }: SpendingKey): string => `dekuper.key-secrecy.${account.address}`;

export const parseSecrecy = (text: string | undefined): Secrecy =>
  STATES.find((state) => state === text) ?? "unknown";

export const isExposed = (secrecy: Secrecy): boolean => secrecy === "exposed" || secrecy === "retired";

export function readSecrecy(key: SpendingKey): Secrecy {
  const stored = parseSecrecy(readText(slotOf(key)));
  return !isExposed(stored) && isKeyOfEmptySignature(key) ? "exposed" : stored;
}

/** An exposed key stays exposed, whatever an older key file says. */
export function storeSecrecy(key: SpendingKey, secrecy: Secrecy): void {
  if (isExposed(secrecy) || (secrecy !== "unknown" && !isExposed(readSecrecy(key))))
    keepText(slotOf(key), secrecy);
}

export function forgetSecrecy(key: SpendingKey): void {
  keepText(slotOf(key), undefined);
}
