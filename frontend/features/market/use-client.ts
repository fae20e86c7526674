import { useMemo } from "react";
import { useKey } from "../key/key-provider.tsx";
import { useLinksOfPage } from "../peers/links-provider.tsx";
import { browserRuns } from "../storage/browser-runs.ts";
import type { Client } from "./client.ts";
import { useMarket } from "./market-provider.tsx";

/** Undefined until the user has signed in, and the links act for that key. */
export function useClient(): Client | undefined {
  const market = useMarket();
  const { links, key: linked } = useLinksOfPage();
  const { key } = useKey();
  return useMemo(
    () =>
      key && key === linked ? { market, links, key, store: browserRuns(key.account.address) } : undefined,
    [market, links, key, linked],
  );
}
