import { type Deployment, tryParseJson } from "@dekuper/protocol";
import { type Address, type Hex, isHex, size } from "viem";
import { keepText, readText } from "../storage/kept-text.ts";

/** A spending key as this browser keeps it. */
export interface KeptKey {
  /** 32 secret bytes. They can lose what was added to the key's balance, nothing else. */
  readonly secret: Hex;
  /** True if the key can be restored: a second sign-in gave the same one, or its file was saved. */
  readonly isSafe: boolean;
}

const slotOf = ({ chainId, taskRegistry }: Deployment) => `dekuper.key.${chainId}.${taskRegistry}`;
const signedSlotOf = (deployment: Deployment, wallet: Address) => `${slotOf(deployment)}.${wallet}`;

/** The key that this browser spends with; undefined: nobody has signed in. */
export function readKey(deployment: Deployment): KeptKey | undefined {
  const { secret, isSafe } = tryParseJson<Partial<KeptKey>>(readText(slotOf(deployment)) ?? "") ?? {};
  return isHex(secret) && size(secret) === 32 ? { secret, isSafe: isSafe === true } : undefined;
}

/** Replaces the key; undefined forgets it. */
export function keepKey(deployment: Deployment, key: KeptKey | undefined): void {
  keepText(slotOf(deployment), key === undefined ? undefined : JSON.stringify(key));
}

/** The account that a wallet's last sign-in in this browser gave: another one now means that the wallet signs differently each time. */
export function readSignedAccount(deployment: Deployment, wallet: Address): string | undefined {
  return readText(signedSlotOf(deployment, wallet));
}

export function keepSignedAccount(deployment: Deployment, wallet: Address, account: Address): void {
  keepText(signedSlotOf(deployment, wallet), account);
}
