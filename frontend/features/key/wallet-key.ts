import { deriveSpendingKey, type Market, type MarketWallet, type SignedIn, signIn } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import { readReleasedAccount } from "./kept-key.ts";

/** Derives the spending key from a wallet's signatures. `isReleased`: as release 0.1.0 did. */
export async function keyOfWallet(
  market: Market,
  wallet: MarketWallet,
  isReleased: boolean,
): Promise<SignedIn> {
  const earlier = readReleasedAccount(market.network.deployment, wallet.account.address);
  const hasMoney = earlier !== undefined && (await market.funds(earlier)).free > 0n;
  return isReleased || hasMoney
    ? releasedKey(market, wallet)
    : signIn({ market, wallet, origin: location.origin });
}

/** Opens an account that release 0.1.0 has made. It makes no new one, because any site can ask for this signature. */
async function releasedKey(market: Market, wallet: MarketWallet): Promise<SignedIn> {
  const key = await deriveSpendingKey(wallet, market.network.deployment);
  const { free, coin } = await market.funds(key.account.address);
  if (free + coin > 0n) return { key, isRecoverable: true, former: [] };
  throw new DekuperError("KEYSTORE_INVALID", "This wallet's signature opens no account of Dekuper 0.1.0.", {
    hint: "Open the account's key file, or sign in without that option for a new account.",
  });
}
