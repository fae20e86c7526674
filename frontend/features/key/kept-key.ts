/**
 * One slot of localStorage holds the key that is signed in. Each key that was ever there has a slot of its own too, so a sign-out or
 * another sign-in, in any tab, removes only a copy.
 */
import { type RecordFormat, spendingKeyOf } from "@dekuper/client/internal";
import { DekuperError, type Deployment, tryParseJson } from "@dekuper/protocol";
import { type Address, type Hex, isAddress, isHex, size } from "viem";
import { forgetRecord, keepRecord, readKeptRecord } from "../storage/kept-record.ts";
import { readText, slotsStartingWith } from "../storage/kept-text.ts";

/** A spending key as this browser keeps it. */
export interface KeptKey {
  /** 32 secret bytes. A thief can take only what was deposited for this key. */
  readonly secret: Hex;
  /** True if the key can be restored: its wallet has given it twice, or its file was opened. */
  readonly isSafe: boolean;
  /** The secrets of the keys that it has replaced, oldest first. */
  readonly former?: readonly Hex[];
}

const KEY: RecordFormat<KeptKey> = {
  name: "record of your key",
  version: 1,
  fields: { secret: "string", isSafe: "boolean?", former: "array?" },
};

const slotOf = ({ chainId, taskRegistry }: Deployment) => `dekuper.key.${chainId}.${taskRegistry}`;
const keyringOf = ({ chainId, taskRegistry }: Deployment) => `dekuper.keyring.${chainId}.${taskRegistry}.`;
const ownSlotOf = (deployment: Deployment, secret: Hex) =>
  keyringOf(deployment) + spendingKeyOf(secret).account.address;

/** Tells whether a slot of localStorage holds keys. Null stands for all slots, as in a `storage` event. */
export const isKeySlot = (slot: string | null): boolean => slot === null || slot.startsWith("dekuper.key");

/** Returns this browser's spending key, or undefined if the user has not signed in. */
export function readKey(deployment: Deployment): KeptKey | undefined {
  return readSlot(slotOf(deployment));
}

/** A record of a newer app gives its key too if that is still in the same field, so that the user can save it and stop runs. */
function readSlot(slot: string): KeptKey | undefined {
  const { secret, isSafe, former } =
    readKeptRecord(KEY, slot) ?? tryParseJson<Partial<KeptKey>>(readText(slot) ?? "") ?? {};
  if (!isSecret(secret)) return undefined;
  return {
    secret,
    isSafe: isSafe === true,
    ...(Array.isArray(former) && { former: former.filter(isSecret) }),
  };
}

const isSecret = (value: unknown): value is Hex => isHex(value) && size(value) === 32;

/** Returns the keys that this browser keeps beside the current one. A former key comes with its successor, and is not listed. */
export function readSignedOutKeys(deployment: Deployment, current: KeptKey | undefined): KeptKey[] {
  const prefix = keyringOf(deployment);
  const all = slotsStartingWith(prefix)
    .filter((slot) => isAddress(slot.slice(prefix.length)))
    .sort()
    .flatMap((slot) => readSlot(slot) ?? []);
  const hasReplaced = (one: KeptKey | undefined, other: KeptKey) => one?.former?.includes(other.secret);
  return all
    .filter((key) => key.secret !== current?.secret && !hasReplaced(current, key))
    .filter((key) => !all.some((other) => hasReplaced(other, key) && !hasReplaced(key, other)));
}

/**
 * Signs in with a key; undefined signs out. Returns the key with all that this browser knows of it. A record that this app cannot
 * read stays.
 * @throws `DISK_FULL` if the key that is signed in would be lost
 */
export function keepKey(deployment: Deployment, key: KeptKey | undefined): KeptKey | undefined {
  const slot = slotOf(deployment);
  const before = readKey(deployment);
  if (before !== undefined) {
    addToKeyring(deployment, before);
    const isStored = (name: string) => slotsStartingWith(name).includes(name);
    if (before.secret !== key?.secret && isStored(slot) && !isStored(ownSlotOf(deployment, before.secret)))
      throw new DekuperError(
        "DISK_FULL",
        "This browser has no room to keep your key, so you stay signed in.",
        {
          hint: "Save the key as a file. Then you can clear this site's data.",
        },
      );
  }
  const next = key && addToKeyring(deployment, key);
  if (next !== undefined) keepRecord(KEY, slot, next);
  else if (before !== undefined) forgetRecord(KEY, slot);
  return next;
}

function addToKeyring(deployment: Deployment, { secret, isSafe, former = [] }: KeptKey): KeptKey {
  const slot = ownSlotOf(deployment, secret);
  const known = readSlot(slot);
  const all = [...new Set([...(known?.former ?? []), ...former])].filter((one) => one !== secret);
  const key = { secret, isSafe: isSafe || known?.isSafe === true, ...(all.length > 0 && { former: all }) };
  keepRecord(KEY, slot, key);
  // They outlast their successor if that is erased.
  for (const one of former) addToKeyring(deployment, { secret: one, isSafe: false });
  return key;
}

/** Deletes a key that is signed out. The caller has made sure that it is unused, or that the user can restore it. */
export function eraseKey(deployment: Deployment, secret: Hex): void {
  forgetRecord(KEY, ownSlotOf(deployment, secret));
}

/** Returns the account that a wallet has opened in this browser with release 0.1.0. */
export function readReleasedAccount(deployment: Deployment, wallet: Address): Address | undefined {
  const account = readText(`${slotOf(deployment)}.${wallet}`) ?? "";
  return isAddress(account) ? account : undefined;
}

/** Returns the wallets that have signed in here with release 0.1.0. */
export function readReleasedWallets(deployment: Deployment): Address[] {
  const prefix = `${slotOf(deployment)}.`;
  return slotsStartingWith(prefix)
    .map((slot) => slot.slice(prefix.length))
    .filter((name) => isAddress(name));
}
