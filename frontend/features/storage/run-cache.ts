/** What this browser caches of runs: their results, ends, curves, usage and history. Each key contains a run's or an order's id. */

import { browserStore } from "./browser-store.ts";

const STORE_NAMES = ["histories", "results", "endings"] as const;

const erased = new Set<string>();

/** Tells whether a key is an erased name, or has one among its words. */
const isErased = (key: string): boolean => erased.has(key) || key.split(" ").some((word) => erased.has(word));

/** Opens a store of the cache. It ignores writes for deleted runs, because a download may still be under way when its run is deleted. */
export function runCache<Value>(name: (typeof STORE_NAMES)[number]): ReturnType<typeof browserStore<Value>> {
  const store = browserStore<Value>(name);
  return { ...store, put: async (key, value) => (isErased(key) ? undefined : store.put(key, value)) };
}

/** Deletes what is cached under these ids of runs, or under these whole keys. */
export async function eraseCached(names: readonly string[]): Promise<void> {
  for (const name of names) erased.add(name);
  for (const store of STORE_NAMES.map(browserStore))
    for (const key of (await store.keysStartingWith("")).filter(isErased)) await store.delete(key);
}
