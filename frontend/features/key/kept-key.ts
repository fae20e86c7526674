import { type Deployment, tryParseJson } from "@dekuper/protocol";
import { type Address, type Hex, isHex, size } from "viem";
import { keepText, readText } from "../storage/kept-text.ts";

/** A spending key as this browser keeps it. */
export interface KeptKey {
  /** 32 secret bytes. A thief can take only what was deposited for this key. */
  readonly secret: Hex;
  /** True if the key can be restored: a second sign-in gave the same one, or its file was saved. */
  readonly isSafe: boolean;
}

const slotOf = ({ chainId, taskRegistry }: Deployment) => `dekuper.key.${chainId}.${taskRegistry}`;
const signedSlotOf = (deployment: Deployment, wallet: Address) => `${slotOf(deployment)}.${wallet}`;

/** Returns this browser's spending key, or undefined if the user has not signed in. */
export function readKey(deployment: Deployment): KeptKey | undefined {
  const { secret, isSafe } = tryParseJson<Partial<KeptKey>>(readText(slotOf(deployment)) ?? "") ?? {};
  return isHex(secret) && size(secret) === 32 ? { secret, isSafe: isSafe === true } : undefined;
}

/** Replaces the key; undefined forgets it. */
export function keepKey(deployment: Deployment, key: KeptKey | undefined): void {
  keepText(slotOf(deployment), key === undefined ? undefined : JSON.stringify(key));
}

/** Returns the account from a wallet's last sign-in here. If the next one differs, the wallet's signatures are not deterministic. */
export function readSignedAccount(deployment: Deployment, wallet: Address): string | undefined {
  return readText(signedSlotOf(deployment, wallet));
}

export function keepSignedAccount(deployment: Deployment, wallet: Address, account: Address): void {
  keepText(signedSlotOf(deployment, wallet), account);
}
