import { createMarket, type Market, type MarketWallet } from "@dekuper/client/internal";
import type { Address } from "viem";
import { type Connector, useConfig, useConnection } from "wagmi";
import {
  connect,
  disconnect,
  getConnection,
  getConnections,
  getWalletClient,
  switchChain,
} from "wagmi/actions";
import { useMarket } from "../market/market-provider.tsx";

interface WalletControls {
  /** The connected wallet's address, or undefined if no wallet is connected. */
  readonly address: Address | undefined;
  readonly connector: Connector | undefined;
  /** Returns a wallet client for the market's chain, first asking the wallet to connect or switch chains if needed. */
  open(connector?: Connector): Promise<MarketWallet>;
  /** Returns a market client that signs with the connected wallet, so the user confirms each transaction. */
  market(): Promise<Market>;
  disconnect(): Promise<void>;
}

/** Returns the app's single wallet connection. It must be called inside `WalletProvider`. */
export function useWallet(): WalletControls {
  const config = useConfig();
  const { address, connector } = useConnection();
  const { network, publicClient } = useMarket();
  const { chainId } = network.deployment;
  const disconnectAll = async (): Promise<void> => {
    for (const one of getConnections(config)) await disconnect(config, { connector: one.connector });
  };
  const open = async (chosen = connector): Promise<MarketWallet> => {
    if (chosen !== undefined && getConnection(config).connector?.uid !== chosen.uid) {
      await disconnectAll();
      await connect(config, { connector: chosen, chainId });
    }
    if (getConnection(config).chainId !== chainId) await switchChain(config, { chainId });
    return (await getWalletClient(config, { chainId })) as MarketWallet;
  };
  return {
    address,
    connector,
    open,
    disconnect: disconnectAll,
    market: async () => createMarket({ network, publicClient, wallet: await open() }),
  };
}
