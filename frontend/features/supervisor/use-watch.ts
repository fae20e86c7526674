import type { RunOverview } from "@dekuper/client";
import { useCallback, useEffect, useSyncExternalStore } from "react";
import { EMPTY_RUN_VIEW, type RunView } from "../watch/run-view.ts";
import type { RunViewStore } from "../watch/view-store.ts";
import { useSupervision } from "./supervision-provider.tsx";

/** Returns a run's view store, or undefined if the run belongs to another account. */
export function useRunViewStore(run: RunOverview): RunViewStore | undefined {
  const supervision = useSupervision();
  return supervision?.accessOf(run.consumer) && supervision.watchOf(run);
}

/** Returns the live view of one of the account's runs. If `follows` is false, the hook starts no requests. */
export function useRunView(run: RunOverview, follows = true): RunView {
  const watch = useRunViewStore(run);
  useEffect(() => void (follows && watch?.follow()), [watch, follows]);
  const subscribe = useCallback(
    (listener: () => void) => {
      watch?.listeners.add(listener);
      return () => watch?.listeners.delete(listener);
    },
    [watch],
  );
  return useSyncExternalStore(subscribe, () => watch?.view ?? EMPTY_RUN_VIEW);
}
