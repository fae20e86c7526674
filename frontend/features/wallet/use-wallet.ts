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

interface WalletOfPage {
  /** Undefined while no wallet is connected. */
  readonly address: Address | undefined;
  readonly connector: Connector | undefined;
  /** Returns a wallet on the market's chain. It asks the wallet to connect, and to switch chains, where that is needed. */
  open(connector?: Connector): Promise<MarketWallet>;
  /** Returns the market as the connected wallet uses it: its owner confirms each transaction. */
  market(): Promise<Market>;
  disconnect(): Promise<void>;
}

/** The app's one connection to a wallet. Only below `Wallets`. */
export function useWallet(): WalletOfPage {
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
