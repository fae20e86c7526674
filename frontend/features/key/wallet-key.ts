import { signIn } from "@dekuper/client";
import {
  isKeyInUse,
  type SignInContext,
  type SignInResult,
  type SpendingKey,
} from "@dekuper/client/internal/account";
import type { Market, MarketWallet } from "@dekuper/client/internal/market";
import { bytesToHex } from "viem";
import { isNewestStoredKey } from "./kept-key.ts";
import { readLegacyAccount } from "./older-formats/wallet-accounts.ts";

export interface WalletKeyOptions extends Pick<SignInContext, "requestSignature"> {
  /** Selects the derivation that Dekuper 0.1.0 used. */
  readonly isReleased?: boolean;
  /** Asks for the next key's signature even if a key appears to be in use. */
  readonly isThorough?: boolean;
}

/** Derives the spending key from a wallet's signatures. */
export async function deriveKeyFromWallet(
  market: Market,
  wallet: MarketWallet,
  { isReleased, isThorough, requestSignature }: WalletKeyOptions = {},
): Promise<SignInResult> {
  const earlier = readLegacyAccount(market.network.deployment, wallet.account.address);
  const hasMoney = earlier !== undefined && (await market.funds(earlier)).free > 0n;
  // The chain alone is not enough: released apps replace a key without marking it.
  const isNewest = async (key: SpendingKey): Promise<boolean> =>
    !isThorough &&
    isNewestStoredKey(market.network.deployment, bytesToHex(key.reveal())) &&
    isKeyInUse(market, key);
  return signIn(
    { market, wallet, origin: location.origin, isNewest, requestSignature },
    { isLegacy: isReleased || hasMoney },
  );
}
