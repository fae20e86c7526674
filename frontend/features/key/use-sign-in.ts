"use client";

import { deriveSpendingKey, type Market, newSpendingKey, type SpendingKey } from "@dekuper/client";
import { type Connector, useConfig } from "wagmi";
import { connect, getConnection } from "wagmi/actions";
import { useMarket } from "../market/market-provider.tsx";
import { useAction } from "../market/use-action.ts";
import { walletOn } from "../wallet/wallet-on.ts";
import { keepSignedAccount, readSignedAccount } from "./kept-key.ts";
import { useKey } from "./key-provider.tsx";

/** Connects a wallet and derives the spending key from its signature. The wallet asks twice now, and never for a run. */
export function useSignIn() {
  const config = useConfig();
  const market = useMarket();
  const { setKey } = useKey();
  return useAction(async (connector: Connector) => {
    const { chainId } = market.network.deployment;
    if (getConnection(config).connector?.uid !== connector.uid) await connect(config, { connector, chainId });
    const wallet = await walletOn(config, chainId);
    const derived = await deriveSpendingKey(wallet, market.network.deployment);
    const { key, isSafe } = await checked(market, wallet.account.address, derived);
    setKey(key, isSafe);
  });
}

/**
 * Replaces the derived key with a random one if the wallet's signatures are not deterministic. Only a key file can then restore
 * it. The derived key counts as safe if the last sign-in here gave the same one, or if its account has funds.
 */
async function checked(
  market: Market,
  wallet: `0x${string}`,
  derived: SpendingKey,
): Promise<{ key: SpendingKey; isSafe: boolean }> {
  const { deployment } = market.network;
  const { address } = derived.account;
  const last = readSignedAccount(deployment, wallet);
  if (last !== undefined && last !== address) return { key: newSpendingKey(), isSafe: false };
  keepSignedAccount(deployment, wallet, address);
  if (last === address) return { key: derived, isSafe: true };
  const { free, prepaid, coin } = await market.account(address);
  return { key: derived, isSafe: free + prepaid + coin > 0n };
}
