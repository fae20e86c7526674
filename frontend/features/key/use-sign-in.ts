import { deriveSpendingKey, type Market, type MarketWallet, type SignedIn, signIn } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import { type Connector, useConfig } from "wagmi";
import { connect, getConnection } from "wagmi/actions";
import { useMarket } from "../market/market-provider.tsx";
import { useAction } from "../market/use-action.ts";
import { walletOn } from "../wallet/wallet-on.ts";
import { readReleasedAccount } from "./kept-key.ts";
import { useKey } from "./key-provider.tsx";

/** Connects a wallet and derives the spending key from its signatures. `isReleased`: as release 0.1.0 did. */
export function useSignIn(isReleased: boolean) {
  const config = useConfig();
  const market = useMarket();
  const { setKey } = useKey();
  return useAction(async (connector: Connector) => {
    const { deployment } = market.network;
    const { chainId } = deployment;
    if (getConnection(config).connector?.uid !== connector.uid) await connect(config, { connector, chainId });
    const wallet = await walletOn(config, chainId);
    const earlier = readReleasedAccount(deployment, wallet.account.address);
    const hasMoney = earlier !== undefined && (await market.funds(earlier)).free > 0n;
    const { key, isRecoverable, former } =
      isReleased || hasMoney
        ? await releasedKey(market, wallet)
        : await signIn({ market, wallet, origin: location.origin });
    setKey(key, isRecoverable, former);
  });
}

/** Opens an account that release 0.1.0 has made. It makes no new one, because any site can ask for this signature. */
async function releasedKey(market: Market, wallet: MarketWallet): Promise<SignedIn> {
  const key = await deriveSpendingKey(wallet, market.network.deployment);
  const { free, coin } = await market.funds(key.account.address);
  if (free + coin > 0n) return { key, isRecoverable: true, former: [] };
  throw new DekuperError("NOT_FOUND", "This wallet's signature opens no account of Dekuper 0.1.0.", {
    hint: "Open the account's key file, or sign in without that option for a new account.",
  });
}
