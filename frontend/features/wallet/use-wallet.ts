import { createMarket } from "@dekuper/client";
import { type Market, type MarketWallet, walletError } from "@dekuper/client/internal/market";
import { useEffect, useRef } from "react";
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
import { browserPaymentStore } from "../storage/browser-payments.ts";
import { storingTracker } from "./stored-requests.ts";

interface WalletControls {
  /** The connected wallet's address, or undefined if no wallet is connected. */
  readonly address: Address | undefined;
  readonly connector: Connector | undefined;
  /** Returns a wallet client for the market's chain, first asking the wallet to connect or switch chains if needed. */
  open(connector?: Connector): Promise<MarketWallet>;
  /** Returns a market client that signs with the connected wallet. Show `WalletRequests` while it waits. */
  market(): Promise<Market>;
  disconnect(): Promise<void>;
}

/** Returns the app's single wallet connection. It must be called inside `WalletProvider`. */
export function useWallet(): WalletControls {
  const config = useConfig();
  const { address, connector } = useConnection();
  const { network, publicClient } = useMarket();
  const { chainId } = network.deployment;
  const isMounted = useRef(false);
  useEffect(() => {
    isMounted.current = true;
    return () => {
      isMounted.current = false;
    };
  }, []);
  const disconnectAll = async (): Promise<void> => {
    for (const one of getConnections(config)) await disconnect(config, { connector: one.connector });
  };
  const failedTo = (what: string) => (cause: unknown) => Promise.reject(walletError(cause, what, network));
  const open = async (chosen = connector): Promise<MarketWallet> => {
    if (chosen !== undefined && getConnection(config).connector?.uid !== chosen.uid) {
      await disconnectAll();
      await connect(config, { connector: chosen, chainId }).catch(failedTo("connect"));
    }
    if (getConnection(config).chainId !== chainId)
      await switchChain(config, { chainId }).catch(failedTo("switch chains"));
    return (await getWalletClient(config, { chainId })) as MarketWallet;
  };
  return {
    address,
    connector,
    open,
    disconnect: disconnectAll,
    market: async () => {
      const wallet = await open();
      const walletTracker = storingTracker(
        { client: publicClient, network, wallet },
        () => isMounted.current,
      );
      return createMarket({
        network,
        publicClient,
        wallet,
        walletTracker,
        paymentStore: browserPaymentStore(network),
      });
    },
  };
}
