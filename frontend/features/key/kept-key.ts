/**
 * Stores spending keys in localStorage. One entry holds the key that is signed in, and every key that was ever signed in
 * also has its own entry in a keyring. Signing out or switching keys, in any tab, therefore removes only a copy, and
 * cannot lose access to a balance.
 */
import { spendingKeyOf } from "@dekuper/client/internal/account";
import type { RecordFormat } from "@dekuper/client/internal/storage";
import { DekuperError, type Deployment, tryParseJson } from "@dekuper/protocol";
import { type Hex, isAddress, isHex, size } from "viem";
import { deleteStoredRecord, readStoredRecord, storeRecord } from "../storage/kept-record.ts";
import { isPersisted, readText, storageKeysStartingWith } from "../storage/kept-text.ts";

/** A spending key in the form in which this browser stores it. */
export interface StoredKey {
  /** The key's 32 secret bytes. A thief can take only the money that was deposited for this key. */
  readonly secret: Hex;
  /** True if the key is known to be restorable: a wallet derived the same key twice, or the user opened its key file. */
  readonly isSafe: boolean;
  /** The secrets of the keys that this key replaced, oldest first. */
  readonly former?: readonly Hex[];
}

const KEY_RECORD_FORMAT: RecordFormat<StoredKey> = {
  name: "record of your key",
  version: 1,
  fields: { secret: "string", isSafe: "boolean?", former: "array?" },
};

export const currentKeyEntryName = ({ chainId, taskRegistry }: Deployment) =>
  `dekuper.key.${chainId}.${taskRegistry}`;
const keyringPrefixOf = ({ chainId, taskRegistry }: Deployment) =>
  `dekuper.keyring.${chainId}.${taskRegistry}.`;
const keyringEntryName = (deployment: Deployment, secret: Hex) =>
  keyringPrefixOf(deployment) + spendingKeyOf(secret).account.address;

/** Returns whether a localStorage entry holds spending keys. Null means all entries, as in a `storage` event. */
export const isKeyStorageEntry = (slot: string | null): boolean =>
  slot === null || slot.startsWith("dekuper.key");

/** Returns this browser's spending key, or undefined if the user has not signed in. */
export function readKey(deployment: Deployment): StoredKey | undefined {
  return readStoredKey(currentKeyEntryName(deployment));
}

/** Reads a stored key. It also tries the record of a newer app version, so that the user can still save the key and stop runs. */
function readStoredKey(slot: string): StoredKey | undefined {
  const { secret, isSafe, former } =
    readStoredRecord(KEY_RECORD_FORMAT, slot) ?? tryParseJson<Partial<StoredKey>>(readText(slot) ?? "") ?? {};
  if (!isSecret(secret)) return undefined;
  return {
    secret,
    isSafe: isSafe === true,
    ...(Array.isArray(former) && { former: former.filter(isSecret) }),
  };
}

const isSecret = (value: unknown): value is Hex => isHex(value) && size(value) === 32;

function readKeyring(deployment: Deployment): StoredKey[] {
  const prefix = keyringPrefixOf(deployment);
  return storageKeysStartingWith(prefix)
    .filter((slot) => isAddress(slot.slice(prefix.length)))
    .sort()
    .flatMap((slot) => readStoredKey(slot) ?? []);
}

/** Tells whether this browser stores the key with this secret, and no key that has replaced it. */
export function isNewestStoredKey(deployment: Deployment, secret: Hex): boolean {
  const keys = readKeyring(deployment);
  return keys.some((key) => key.secret === secret) && !keys.some(({ former }) => former?.includes(secret));
}

/** Returns the stored keys other than the current key. Replaced keys are omitted, since they belong to their successor. */
export function readSignedOutKeys(deployment: Deployment, current: StoredKey | undefined): StoredKey[] {
  const all = readKeyring(deployment);
  const hasReplaced = (one: StoredKey | undefined, other: StoredKey) => one?.former?.includes(other.secret);
  return all
    .filter((key) => key.secret !== current?.secret && !hasReplaced(current, key))
    .filter((key) => !all.some((other) => hasReplaced(other, key) && !hasReplaced(key, other)));
}

/**
 * Signs in with a key, or signs out if it is undefined. Returns the key merged with what was already stored about it. A
 * record that this app version cannot read is preserved.
 * @throws `DISK_FULL` if the key that is signed in would be lost
 */
export function storeCurrentKey(deployment: Deployment, key: StoredKey | undefined): StoredKey | undefined {
  const slot = currentKeyEntryName(deployment);
  const before = readKey(deployment);
  if (before !== undefined) {
    addToKeyring(deployment, before);
    if (
      before.secret !== key?.secret &&
      isPersisted(slot) &&
      !isPersisted(keyringEntryName(deployment, before.secret))
    )
      throw new DekuperError(
        "DISK_FULL",
        "This browser has no room to keep your key, so you stay signed in.",
        {
          hint: "Save the key as a file. Then you can clear this site's data.",
        },
      );
  }
  const next = key && addToKeyring(deployment, key);
  if (next !== undefined) storeRecord(KEY_RECORD_FORMAT, slot, next);
  else if (before !== undefined) deleteStoredRecord(KEY_RECORD_FORMAT, slot);
  return next;
}

function addToKeyring(deployment: Deployment, { secret, isSafe, former = [] }: StoredKey): StoredKey {
  const slot = keyringEntryName(deployment, secret);
  const known = readStoredKey(slot);
  const all = [...new Set([...(known?.former ?? []), ...former])].filter((one) => one !== secret);
  const key = { secret, isSafe: isSafe || known?.isSafe === true, ...(all.length > 0 && { former: all }) };
  storeRecord(KEY_RECORD_FORMAT, slot, key);
  // Former keys get their own entries, so that they survive if their successor is erased.
  for (const one of former) addToKeyring(deployment, { secret: one, isSafe: false });
  return key;
}

/** Deletes a signed-out key. The caller must first check that it is unused, or that the user can restore it. */
export function eraseKey(deployment: Deployment, secret: Hex): void {
  deleteStoredRecord(KEY_RECORD_FORMAT, keyringEntryName(deployment, secret));
}
