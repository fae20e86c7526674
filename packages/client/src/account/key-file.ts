import { DekuperError, newerThanThis } from "@dekuper/protocol";
import { bytesToHex, type Hex, isAddressEqual } from "viem";
import { type SpendingKey, spendingKeyOf } from "../model/keys.ts";

/** Encodes a spending key as a text file that both the web app and the CLI can read. */
export function writeKeyFile(key: SpendingKey): string {
  return [
    "# A Dekuper spending key. It can spend the balance of this account: keep it like cash.",
    `account: ${key.account.address}`,
    `key: ${bytesToHex(key.reveal())}`,
    "",
  ].join("\n");
}

/**
 * Parses the spending key in a key file. Unknown lines are ignored.
 * @throws `KEYSTORE_INVALID` if the key is missing or corrupt; `VERSION_UNSUPPORTED` if the file has a newer format
 */
export function readKeyFile(text: string): SpendingKey {
  const secret = /^key:\s*(0x[0-9a-f]{64})\s*$/im.exec(text)?.[1];
  const account = /^account:\s*(0x[0-9a-f]{40})\s*$/im.exec(text)?.[1];
  if (secret === undefined || account === undefined) {
    if (Number(/^version:\s*(\d+)\s*$/im.exec(text)?.[1]) > 1) throw newerThanThis("The key file");
    throw invalidKeyFileError("The key file has no lines `account: 0x…` and `key: 0x…`.");
  }
  const key = spendingKeyOf(secret.toLowerCase() as Hex);
  if (isAddressEqual(key.account.address, account as Hex)) return key;
  throw invalidKeyFileError(
    `The key in the file is damaged: it belongs to ${key.account.address}, not to ${account}.`,
  );
}

const invalidKeyFileError = (message: string) =>
  new DekuperError("KEYSTORE_INVALID", message, {
    hint: "Save the key again from the app, or sign in there.",
  });
