import type { RecordFormat } from "@dekuper/client";
import { type Deployment, tryParseJson } from "@dekuper/protocol";
import { type Address, type Hex, isHex, size } from "viem";
import { forgetRecord, keepRecord, readKeptRecord } from "../storage/kept-record.ts";
import { keepText, readText } from "../storage/kept-text.ts";

/** A spending key as this browser keeps it. */
export interface KeptKey {
  /** 32 secret bytes. A thief can take only what was deposited for this key. */
  readonly secret: Hex;
  /** True if the key can be restored: a second sign-in gave the same one, or its file was saved. */
  readonly isSafe: boolean;
}

const KEY: RecordFormat<KeptKey> = {
  name: "record of your key",
  version: 1,
  fields: { secret: "string", isSafe: "boolean?" },
};

const slotOf = ({ chainId, taskRegistry }: Deployment) => `dekuper.key.${chainId}.${taskRegistry}`;
const signedSlotOf = (deployment: Deployment, wallet: Address) => `${slotOf(deployment)}.${wallet}`;

/**
 * Returns this browser's spending key, or undefined if the user has not signed in. A record of a newer app gives its key
 * too if that is still in the same field, so that the user can save it and stop runs.
 */
export function readKey(deployment: Deployment): KeptKey | undefined {
  const slot = slotOf(deployment);
  const { secret, isSafe } =
    readKeptRecord(KEY, slot) ?? tryParseJson<Partial<KeptKey>>(readText(slot) ?? "") ?? {};
  return isHex(secret) && size(secret) === 32 ? { secret, isSafe: isSafe === true } : undefined;
}

/** Replaces the key; undefined forgets it. A key that this app cannot read stays. */
export function keepKey(deployment: Deployment, key: KeptKey | undefined): void {
  const slot = slotOf(deployment);
  if (key !== undefined) keepRecord(KEY, slot, key);
  else if (readKey(deployment) !== undefined) forgetRecord(KEY, slot);
}

/** Returns the account from a wallet's last sign-in here. If the next one differs, the wallet's signatures are not deterministic. */
export function readSignedAccount(deployment: Deployment, wallet: Address): string | undefined {
  return readText(signedSlotOf(deployment, wallet));
}

export function keepSignedAccount(deployment: Deployment, wallet: Address, account: Address): void {
  keepText(signedSlotOf(deployment, wallet), account);
}
