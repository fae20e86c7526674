import type { ReactNode } from "react";
import { type Config, WagmiContext } from "wagmi";
import { reconnect } from "wagmi/actions";
import { useNetwork } from "../network/network-provider.tsx";
import { wagmiConfigOf } from "./wagmi-config.ts";

let config: Config | undefined;

/** Gives its children the browser's wallets. Only what shows a wallet loads their code, and all share one connection. */
export function Wallets({ children }: { children: ReactNode }) {
  const network = useNetwork();
  if (config === undefined) {
    config = wagmiConfigOf(network);
    void reconnect(config);
  }
  return <WagmiContext value={config}>{children}</WagmiContext>;
}
