import type { RunOverview } from "@dekuper/client";
import { useCallback, useEffect, useSyncExternalStore } from "react";
import { type RunView, UNKNOWN } from "../watch/run-view.ts";
import type { RunViewStore } from "../watch/view-store.ts";
import { useSupervision } from "./supervision-provider.tsx";

/** Undefined for a stranger's run. */
export function useWatch(run: RunOverview): RunViewStore | undefined {
  const supervision = useSupervision();
  return supervision?.accessOf(run.consumer) && supervision.watchOf(run);
}

/** Returns what is known of one of the account's runs. Unless `follows`, it asks nobody. */
export function useRunView(run: RunOverview, follows = true): RunView {
  const watch = useWatch(run);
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
