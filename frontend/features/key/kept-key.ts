import type { RecordFormat } from "@dekuper/client";
import { type Deployment, tryParseJson } from "@dekuper/protocol";
import { type Address, type Hex, isAddress, isHex, size } from "viem";
import { forgetRecord, keepRecord, readKeptRecord } from "../storage/kept-record.ts";
import { readText } from "../storage/kept-text.ts";

/** A spending key as this browser keeps it. */
export interface KeptKey {
  /** 32 secret bytes. A thief can take only what was deposited for this key. */
  readonly secret: Hex;
  /** True if the key can be restored: its wallet has given it twice, or its file was saved. */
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

/**
 * Returns this browser's spending key, or undefined if the user has not signed in. A record of a newer app gives its key
 * too if that is still in the same field, so that the user can save it and stop runs.
 */
export function readKey(deployment: Deployment): KeptKey | undefined {
  const slot = slotOf(deployment);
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

/** Replaces the key; undefined forgets it. A key that this app cannot read stays. */
export function keepKey(deployment: Deployment, key: KeptKey | undefined): void {
  const slot = slotOf(deployment);
  if (key !== undefined) keepRecord(KEY, slot, key);
  else if (readKey(deployment) !== undefined) forgetRecord(KEY, slot);
}

/** Returns the account that a wallet has opened in this browser with release 0.1.0. */
export function readReleasedAccount(deployment: Deployment, wallet: Address): Address | undefined {
  const account = readText(`${slotOf(deployment)}.${wallet}`) ?? "";
  return isAddress(account) ? account : undefined;
}
