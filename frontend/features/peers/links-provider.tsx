import type { SpendingKey } from "@dekuper/client/internal/account";
import type { PeerConnections } from "@dekuper/client/internal/peers";
import { createContext, type ReactNode, use, useEffect, useState } from "react";
import { useKey } from "../key/key-provider.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { browserConnections } from "./browser-connections.ts";

interface ConnectionsContextValue {
  readonly links: PeerConnections;
  /** The spending key with which the connections authenticate. */
  readonly key: SpendingKey | undefined;
}

const ConnectionsContext = createContext<ConnectionsContextValue | undefined>(undefined);

export function useConnectionsContext(): ConnectionsContextValue {
  const links = use(ConnectionsContext);
  if (links === undefined) throw new Error("usePeerConnections needs ConnectionsProvider.");
  return links;
}

/** This browser's connections to nodes. */
export function usePeerConnections(): PeerConnections {
  return useConnectionsContext().links;
}

/** Provides one libp2p peer that all pages share. libp2p is loaded lazily, so that it does not delay rendering. */
export function ConnectionsProvider({ children }: { children: ReactNode }) {
  const market = useMarket();
  const { key } = useKey();
  const [value, setValue] = useState<ConnectionsContextValue>();
  useEffect(() => {
    const links = browserConnections(market, key);
    setValue({ links, key });
    return () => void links.stop();
  }, [market, key]);
  return value === undefined ? null : <ConnectionsContext value={value}>{children}</ConnectionsContext>;
}
