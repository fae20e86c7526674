"use client";

import { createLinks, type Links } from "@dekuper/client";
import { createContext, type ReactNode, use, useEffect, useState } from "react";
import { useKey } from "../key/key-provider.tsx";
import { useMarket } from "../market/market-provider.tsx";

interface LinksOfPage {
  readonly links: Links;
  /** Changes whenever the links are replaced after signing in or out, so that failed requests are repeated. */
  readonly number: number;
}

const LinksContext = createContext<LinksOfPage | undefined>(undefined);

export function useLinksOfPage(): LinksOfPage {
  const links = use(LinksContext);
  if (links === undefined) throw new Error("useLinks needs LinksProvider.");
  return links;
}

/** This browser's connections to nodes. */
export function useLinks(): Links {
  return useLinksOfPage().links;
}

/** Keeps one libp2p peer for the whole visit. It loads libp2p after the page, so that nothing waits for it. */
export function LinksProvider({ children }: { children: ReactNode }) {
  const market = useMarket();
  const { key } = useKey();
  const [value, setValue] = useState<LinksOfPage>();
  useEffect(() => {
    const webRtc = () => import("@libp2p/webrtc");
    const links = createLinks({ network: market.network, key, directory: market.directory, webRtc });
    setValue((old) => ({ links, number: (old?.number ?? 0) + 1 }));
    return () => void links.stop();
  }, [market, key]);
  return value === undefined ? null : <LinksContext value={value}>{children}</LinksContext>;
}
