import { createMarket } from "@dekuper/client";
import { type Market, publicClientOf, walletClientOf } from "@dekuper/client/internal/market";
import { createContext, type ReactNode, use, useMemo } from "react";
import { useKey } from "../key/key-provider.tsx";
import { useNetwork } from "../network/network-provider.tsx";
import { browserChainLogStore } from "../storage/browser-logs.ts";
import { browserPaymentStore } from "../storage/browser-payments.ts";

const MarketContext = createContext<Market | undefined>(undefined);

/** Returns the market client that signs with the spending key, so its transactions need no wallet prompt. */
export function useMarket(): Market {
  const market = use(MarketContext);
  if (market === undefined) throw new Error("useMarket needs MarketProvider.");
  return market;
}

export function MarketProvider({ children }: { children: ReactNode }) {
  const network = useNetwork();
  const { key } = useKey();
  const publicClient = useMemo(() => publicClientOf(network), [network]);
  const market = useMemo(() => {
    const wallet = key === undefined ? undefined : walletClientOf(network, key.account);
    return createMarket({
      network,
      publicClient,
      wallet,
      logStore: browserChainLogStore(network.deployment),
      paymentStore: browserPaymentStore(network),
    });
  }, [network, publicClient, key]);
  return <MarketContext value={market}>{children}</MarketContext>;
}
