import { DekuperError, type Order, showName, TaskKey } from "@dekuper/protocol";
import { hkdf } from "@noble/hashes/hkdf.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, type Hex, hexToBytes } from "viem";
import { type PrivateKeyAccount, privateKeyToAccount } from "viem/accounts";

const KEY_BYTES = 32;
const text = new TextEncoder();

/**
 * The key of an account that pays for runs. Only the person's own clients have it, so it signs without
 * asking. It can lose no more than the money deposited for it.
 */
export interface SpendingKey {
  readonly account: PrivateKeyAccount;
  /** Returns the secret, 32 bytes. A method, so that neither logs nor JSON show it. */
  reveal(): Uint8Array;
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

/** Makes a random spending key: for the command, and for a wallet whose signatures cannot give one. */
export function newSpendingKey(): SpendingKey {
  return spendingKeyOf(crypto.getRandomValues(new Uint8Array(KEY_BYTES)));
}

/** Any change to this would lose accounts. A wallet's signature may be public, so it must go through `checkedKeyOf`. */
export function keyOfSignature(signed: Hex): SpendingKey {
  const signature = hexToBytes(signed);
  // Wallets write the recovery bit as 0/1 or as 27/28: only r and s are the same in all of them.
  const secret = signature.length === 65 ? signature.subarray(0, 64) : signature;
  return spendingKeyOf(hkdf(sha256, secret, undefined, text.encode("dekuper spending key 1"), KEY_BYTES));
}

/** Derives the key that encrypts all data of one task. `salt` is that of the spec. Each sealed part begins with it. */
export function taskKeyOf(key: SpendingKey, salt: Hex): TaskKey {
  const info = text.encode("dekuper task key");
  return new TaskKey(hkdf(sha256, key.reveal(), hexToBytes(salt), info, KEY_BYTES), salt);
}

/** The app lists every few seconds, and decrypting hundreds of names would hold up its frames. */
const names = new WeakMap<SpendingKey, Map<string, string>>();

/** Returns the name that the consumer gave a run. Only the spending key that ordered the run can read it. */
export function runName(key: SpendingKey, order: Pick<Order, "label" | "specDigest">): string {
  const [known, id] = [names.get(key) ?? new Map<string, string>(), order.label + order.specDigest];
  if (!known.has(id)) names.set(key, known.set(id, showName(order.label, key.reveal(), order.specDigest)));
  return known.get(id) as string;
}
