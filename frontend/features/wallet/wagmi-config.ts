import { chainOf, transportOf } from "@dekuper/client/internal/market";
import { type Config, createConfig, createStorage, injected } from "wagmi";
import type { AppNetwork } from "../network/load-network.ts";
import { burnerConnector } from "./burner-connector.ts";

/** Configures wagmi with the network's RPCs in order, browser wallets, and the test account if the network file has one. */
export function wagmiConfigOf(network: AppNetwork): Config {
  const chain = chainOf(network);
  return createConfig({
    chains: [chain],
    connectors:
      network.burnerKey === undefined ? [injected()] : [injected(), burnerConnector(network.burnerKey)],
    transports: { [chain.id]: transportOf(network) },
    pollingInterval: network.local ? 1_000 : 4_000,
    // No cache, so that the chain's head and the logs that a page reads together are equally fresh.
    cacheTime: 0,
    storage: createStorage({ key: `dekuper.${chain.id}`, storage: window.localStorage }),
    ssr: false,
  });
}
