import { outlinesOf } from "@dekuper/client/internal/tasks";
import type { RunNote } from "@dekuper/protocol";
import { useSyncExternalStore } from "react";
import type { Hex } from "viem";
import { runCache } from "../storage/run-cache.ts";
import type { MetricCurves } from "./figures.ts";
import type { EndSummary } from "./run-view.ts";

/** The off-chain details that this browser caches for a run. They are small, so the run list can load them for every run. */
export interface RunListEntry {
  /** The run's settings and origin. Null if they were looked up and not found. */
  readonly note?: RunNote | null | undefined;
  /** The GPU model, as the driver reports it. */
  readonly gpu?: string | undefined;
  /** The last point of each metric, and with `hasExtremes` its lowest and highest too. */
  readonly last?: MetricCurves | undefined;
  readonly hasExtremes?: boolean | undefined;
  /** The last log line of the worker that failed, or of the first worker if none did. */
  readonly lastLine?: string | undefined;
  readonly end?: EndSummary | undefined;
}

export type RunListEntries = ReadonlyMap<Hex, RunListEntry>;

/** Minimum time between updates of a page, in milliseconds. */
const RENDER_INTERVAL_MS = 200;

const store = runCache<RunListEntry & { readonly id: Hex }>("histories");
const cachedEntries = new Map<Hex, RunListEntry>();
const listeners = new Set<() => void>();
let publishedEntries: RunListEntries = new Map();
let loading: Promise<void> | undefined;
let isNotifyScheduled = false;

function scheduleNotify(): void {
  if (isNotifyScheduled) return;
  isNotifyScheduled = true;
  setTimeout(() => {
    [isNotifyScheduled, publishedEntries] = [false, new Map(cachedEntries)];
    for (const listener of listeners) listener();
  }, RENDER_INTERVAL_MS);
}

function load(): Promise<void> {
  loading ??= store.startingWith("entry ").then((entries) => {
    for (const { id, ...entry } of entries) cachedEntries.set(id, { ...entry, ...cachedEntries.get(id) });
    scheduleNotify();
  });
  return loading;
}

/** Returns the cached entry of a run. `id` comes from `idOf(run)`. */
export async function entryOf(id: Hex): Promise<RunListEntry> {
  await load();
  return cachedEntries.get(id) ?? {};
}

/** Updates an entry in memory only, so the change is lost when the page closes. */
export function updateEntryInMemory(id: Hex, change: RunListEntry): void {
  cachedEntries.set(id, { ...cachedEntries.get(id), ...change });
  scheduleNotify();
}

/** Updates an entry and persists the change. Use it only for values that are final. */
export async function persistEntry(id: Hex, change: RunListEntry): Promise<void> {
  updateEntryInMemory(id, change);
  await navigator.locks.request(`dekuper.entry ${id}`, async () =>
    store.put(`entry ${id}`, { ...(await store.get(`entry ${id}`)), ...change, id }),
  );
}

export const metricsEntryOf = (figures: MetricCurves): RunListEntry => ({
  last: outlinesOf(figures),
  hasExtremes: true,
});

function subscribe(listener: () => void): () => void {
  void load();
  listeners.add(listener);
  return () => listeners.delete(listener);
}

export const useEntries = (): RunListEntries => useSyncExternalStore(subscribe, () => publishedEntries);
