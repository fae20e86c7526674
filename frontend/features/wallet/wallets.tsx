import type { ReactNode } from "react";
import { type Config, WagmiContext } from "wagmi";
import { reconnect } from "wagmi/actions";
import { useNetwork } from "../network/network-provider.tsx";
import { wagmiConfigOf } from "./wagmi-config.ts";

let config: Config | undefined;

/** Provides wagmi to its children. Only views that need a wallet load this code, and they all share one connection. */
export function Wallets({ children }: { children: ReactNode }) {
  const network = useNetwork();
  if (config === undefined) {
    config = wagmiConfigOf(network);
    void reconnect(config);
  }
  return <WagmiContext value={config}>{children}</WagmiContext>;
}
