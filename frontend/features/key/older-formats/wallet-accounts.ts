import type { Deployment } from "@dekuper/protocol";
import { type Address, isAddress } from "viem";
import { readText, storageKeysStartingWith } from "../../storage/kept-text.ts";
import { currentKeyEntryName } from "../kept-key.ts";

/** Returns the account that a wallet signed in to in this browser with Dekuper 0.1.0. */
export function readLegacyAccount(deployment: Deployment, wallet: Address): Address | undefined {
  const account = readText(`${currentKeyEntryName(deployment)}.${wallet}`) ?? "";
  return isAddress(account) ? account : undefined;
}

/** Returns the wallets that signed in from this browser with Dekuper 0.1.0. */
export function readLegacyWallets(deployment: Deployment): Address[] {
  const prefix = `${currentKeyEntryName(deployment)}.`;
  return storageKeysStartingWith(prefix)
    .map((slot) => slot.slice(prefix.length))
    .filter((name) => isAddress(name));
}
