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
import { useClient } from "../market/use-client.ts";
import { type RunView, UNKNOWN } from "./run-view.ts";
import type { RunWatch } from "./run-watch.ts";

type Watches = (taskId: Hex) => RunWatch;

const WatchesContext = createContext<Watches | undefined>(undefined);

/** Gives the watch of each run of this browser's key. Undefined before sign-in. */
export function useWatches(): Watches | undefined {
  return use(WatchesContext);
}

/** Returns what is known of a run of this browser's key. Unless `follows`, it asks nobody. */
export function useRunView(taskId: Hex, follows = true): RunView {
  const watch = useWatches()?.(taskId);
  useEffect(() => void (follows && watch?.follow()), [watch, follows]);
  const subscribe = useCallback(
    (listener: () => void) => {
      watch?.listeners.add(listener);
      return () => watch?.listeners.delete(listener);
    },
    [watch],
  );
  return useSyncExternalStore(subscribe, () => watch?.view ?? UNKNOWN);
}

/** Keeps the watches while the app is open, whichever page it shows. */
export function WatchesProvider({ children }: { children: ReactNode }) {
  const client = useClient();
  const [made, setMade] = useState<{ client: unknown; watches: Watches }>();
  useEffect(() => {
    if (client === undefined) return;
    const stopped = new AbortController();
    const known = new Map<Hex, RunWatch>();
    void import("./run-watch.ts").then(({ RunWatch }) => {
      const watches: Watches = (taskId) => {
        const watch = known.get(taskId) ?? new RunWatch(client, taskId, stopped.signal);
        known.set(taskId, watch);
        return watch;
      };
      setMade({ client, watches });
    });
    return () => stopped.abort();
  }, [client]);
  return (
    <WatchesContext value={made?.client === client ? made?.watches : undefined}>{children}</WatchesContext>
  );
}
