/**
 * The consumer's keys. The spending key signs transactions, and the key that encrypts a task's data is derived from it and
 * a public salt. So the spending key is the only secret that a user must keep to read their runs. The derivations must
 * never change, or existing accounts and data would become inaccessible.
 */

import { DekuperError, type Order, showName, TaskKey } from "@dekuper/protocol";
import { hkdf } from "@noble/hashes/hkdf.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, type Hex, hexToBytes } from "viem";
import { type PrivateKeyAccount, privateKeyToAccount } from "viem/accounts";

const KEY_BYTES = 32;
const textEncoder = new TextEncoder();

/**
 * The key of an account that pays for runs. Only the user's own clients hold it, so it signs without a prompt. The money
 * at risk is limited to what was deposited for it.
 */
export interface SpendingKey {
  readonly account: PrivateKeyAccount;
  /** Returns the 32-byte secret. It is a method so that the secret never appears in logs or JSON. */
  reveal(): Uint8Array;
  /** @internal The key from which task keys are derived instead. A resumed managed run pays with a new key, but keeps its data. */
  readonly dataKey?: SpendingKey | undefined;
}

/** Makes a spending key from 32 secret bytes. Throws `KEYSTORE_INVALID` if they are not a valid secp256k1 key. */
export function spendingKeyOf(secret: Hex | Uint8Array): SpendingKey {
  const bytes = typeof secret === "string" ? hexToBytes(secret) : secret.slice();
  try {
    return { account: privateKeyToAccount(bytesToHex(bytes)), reveal: () => bytes.slice() };
  } catch (cause) {
    throw new DekuperError("KEYSTORE_INVALID", `A spending key has ${KEY_BYTES} bytes and is not zero.`, {
      cause,
    });
  }
}

/** Generates a random spending key, for the CLI and for wallets whose signatures cannot be used to derive one. */
export function newSpendingKey(): SpendingKey {
  return spendingKeyOf(crypto.getRandomValues(new Uint8Array(KEY_BYTES)));
}

/**
 * Derives a spending key from a wallet's signature. Changing this derivation would lock users out of their accounts. A
 * signature may be public, so call this through `deriveSignatureKey`.
 */
export function keyOfSignature(signed: Hex): SpendingKey {
  const signature = hexToBytes(signed);
  // Wallets encode the recovery bit as either 0/1 or 27/28, so use only r and s.
  const secret = signature.length === 65 ? signature.subarray(0, 64) : signature;
  return spendingKeyOf(
    hkdf(sha256, secret, undefined, textEncoder.encode("dekuper spending key 1"), KEY_BYTES),
  );
}

/** Derives the key that encrypts all of a task's data. `salt` is the spec's salt, which also prefixes every encrypted chunk. */
export function taskKeyOf(key: SpendingKey, salt: Hex): TaskKey {
  const info = textEncoder.encode("dekuper task key");
  return new TaskKey(hkdf(sha256, (key.dataKey ?? key).reveal(), hexToBytes(salt), info, KEY_BYTES), salt);
}

/** Caches decrypted run names. The app lists runs every few seconds, and decrypting hundreds of names would stall rendering. */
const runNameCache = new WeakMap<SpendingKey, Map<string, string>>();

/** Returns the name that the consumer gave a run. Only the spending key that ordered the run can read it. */
export function runName(key: SpendingKey, order: Pick<Order, "label" | "specDigest">): string {
  const [known, id] = [runNameCache.get(key) ?? new Map<string, string>(), order.label + order.specDigest];
  if (!known.has(id))
    runNameCache.set(key, known.set(id, showName(order.label, key.reveal(), order.specDigest)));
  return known.get(id) as string;
}
