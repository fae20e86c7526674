"use client";

import {
  createContext,
  type ReactNode,
  use,
  useCallback,
  useEffect,
  useState,
  useSyncExternalStore,
} from "react";
import type { Hex } from "viem";
import { useKey } from "../key/key-provider.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useLinks } from "../peers/links-provider.tsx";
import { useRunStore } from "./run-store.ts";
import { type RunView, UNKNOWN } from "./run-view.ts";
import { RunWatches } from "./run-watches.ts";

const WatchesContext = createContext<RunWatches | undefined>(undefined);

/** Returns the watches of all runs of this browser's key, or undefined before sign-in. */
export function useWatches(): RunWatches | undefined {
  return use(WatchesContext);
}

/** Follows a run of this browser's key, and returns its view. Pass undefined for another account's run. */
export function useRunView(taskId: Hex | undefined): RunView {
  const watches = useWatches();
  useEffect(() => {
    if (taskId !== undefined) watches?.follow(taskId);
  }, [watches, taskId]);
  const subscribe = useCallback(
    (listener: () => void) =>
      (taskId === undefined ? undefined : watches?.subscribe(taskId, listener)) ?? (() => undefined),
    [watches, taskId],
  );
  return useSyncExternalStore(
    subscribe,
    () => (taskId === undefined ? undefined : watches?.view(taskId)) ?? UNKNOWN,
    () => UNKNOWN,
  );
}

/** Follows current runs on every page, so that the app can stop a provider whose command does not run. Takes back unclaimed money. */
export function WatchesProvider({ children }: { children: ReactNode }) {
  const market = useMarket();
  const links = useLinks();
  const store = useRunStore();
  const { key } = useKey();
  const [watches, setWatches] = useState<RunWatches>();
  useEffect(() => {
    if (key === undefined) {
      setWatches(undefined);
      return;
    }
    const watches = new RunWatches({ market, links, key, store });
    setWatches(watches);
    market
      .runs(key.account.address)
      .then((runs) => {
        for (const { taskId, state } of runs) if (state === "running") watches.follow(taskId);
        return market.reclaim();
      })
      .catch(() => undefined); // the pages say what is wrong with the chain
    return () => watches.stop();
  }, [market, links, store, key]);
  return <WatchesContext value={watches}>{children}</WatchesContext>;
}
