import type { ReactNode } from "react";
import { type Config, WagmiContext } from "wagmi";
import { reconnect } from "wagmi/actions";
import { useNetwork } from "../network/network-provider.tsx";
import { wagmiConfigOf } from "./wagmi-config.ts";

let sharedWagmiConfig: Config | undefined;

/** Provides wagmi to its children. Only views that need a wallet load this code, and they all share one connection. */
export function WalletProvider({ children }: { children: ReactNode }) {
  const network = useNetwork();
  if (sharedWagmiConfig === undefined) {
    sharedWagmiConfig = wagmiConfigOf(network);
    void reconnect(sharedWagmiConfig);
  }
  return <WagmiContext value={sharedWagmiConfig}>{children}</WagmiContext>;
}
