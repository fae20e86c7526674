import type { RunOverview } from "@dekuper/client";
import type { AccountSigner } from "@dekuper/client/internal/account";
import { useQueryClient } from "@tanstack/react-query";
import { createContext, type ReactNode, use, useEffect, useEffectEvent, useState } from "react";
import { useKey } from "../key/key-provider.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useConnectionsContext } from "../peers/links-provider.tsx";
import { openBackups } from "./backups.ts";
import type { Supervision } from "./supervision.ts";

const SupervisionContext = createContext<Supervision | undefined>(undefined);

/** Returns this tab's supervisor, or undefined while its code is loading. It has no runs before the user signs in. */
export function useSupervision(): Supervision | undefined {
  return use(SupervisionContext);
}

/** Returns the key and connections for reading a run, or undefined if another account ordered it. */
export function useAccess({ consumer }: Pick<RunOverview, "consumer">): AccountSigner | undefined {
  return useSupervision()?.accessOf(consumer);
}

/** Supervises the account's runs while the app is open, whichever page it shows. */
export function SupervisionProvider({ children }: { children: ReactNode }) {
  const market = useMarket();
  const queries = useQueryClient();
  const { links, key: linked } = useConnectionsContext();
  const { key, former } = useKey();
  const [made, setMade] = useState<{ links: unknown; supervision: Supervision }>();
  // The former keys change only when `key` does, so the effect need not depend on them.
  const keysOf = useEffectEvent(() => (key ? [key, ...former] : []));
  useEffect(() => {
    if (key !== linked) return;
    const closed = new AbortController();
    const onChange = (): void => void queries.invalidateQueries({ queryKey: ["runs"] });
    const opening = { market, links, keys: keysOf(), onChange, signal: closed.signal };
    const loading = [import("./supervision.ts"), openBackups(closed.signal)] as const;
    void Promise.all(loading).then(([{ Supervision }, backups]) => {
      if (closed.signal.aborted) return;
      const supervision = new Supervision({ ...opening, backups });
      supervision.repeatStops();
      setMade({ links, supervision });
    });
    return () => closed.abort();
  }, [market, links, key, linked, queries]);
  const isCurrent = key === linked && made?.links === links;
  return <SupervisionContext value={isCurrent ? made.supervision : undefined}>{children}</SupervisionContext>;
}
