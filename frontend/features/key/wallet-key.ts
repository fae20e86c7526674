import { type Market, type MarketWallet, type SignInResult, signIn } from "@dekuper/client/internal";
import { readLegacyAccount } from "./kept-key.ts";

/** Derives the spending key from a wallet's signatures. `isReleased` selects the derivation that Dekuper 0.1.0 used. */
export async function deriveKeyFromWallet(
  market: Market,
  wallet: MarketWallet,
  isReleased: boolean,
): Promise<SignInResult> {
  const earlier = readLegacyAccount(market.network.deployment, wallet.account.address);
  const hasMoney = earlier !== undefined && (await market.funds(earlier)).free > 0n;
  return signIn({ market, wallet, origin: location.origin }, { isLegacy: isReleased || hasMoney });
}
