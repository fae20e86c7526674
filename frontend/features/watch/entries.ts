import type { RunNote } from "@dekuper/protocol/internal";
import { useSyncExternalStore } from "react";
import type { Hex } from "viem";
import { browserStore } from "../storage/browser-store.ts";
import type { Figures } from "./figures.ts";
import type { End } from "./run-view.ts";

/** The off-chain details that this browser caches for a run. They are small, so the run list can load them for every run. */
export interface Entry {
  /** The run's settings and origin. Null if they were looked up and not found. */
  readonly note?: RunNote | null | undefined;
  /** The GPU model, as the driver reports it. */
  readonly gpu?: string | undefined;
  /** The last point of each metric. */
  readonly last?: Figures | undefined;
  /** The last log line of the worker that failed, or of the first worker if none did. */
  readonly lastLine?: string | undefined;
  readonly end?: End | undefined;
}

export type Entries = ReadonlyMap<Hex, Entry>;

/** Minimum time between updates of a page, in milliseconds. */
const RENDER_INTERVAL_MS = 200;

const store = browserStore<Entry & { readonly id: Hex }>("histories");
const known = new Map<Hex, Entry>();
const listeners = new Set<() => void>();
let shown: Entries = new Map();
let loading: Promise<void> | undefined;
let isTelling = false;

function tell(): void {
  if (isTelling) return;
  isTelling = true;
  setTimeout(() => {
    [isTelling, shown] = [false, new Map(known)];
    for (const listener of listeners) listener();
  }, RENDER_INTERVAL_MS);
}

function load(): Promise<void> {
  loading ??= store.startingWith("entry ").then((entries) => {
    for (const { id, ...entry } of entries) known.set(id, { ...entry, ...known.get(id) });
    tell();
  });
  return loading;
}

/** Returns the cached entry of a run. `id` comes from `idOf(run)`. */
export async function entryOf(id: Hex): Promise<Entry> {
  await load();
  return known.get(id) ?? {};
}

/** Updates an entry in memory only, so the change is lost when the page closes. */
export function showEntry(id: Hex, change: Entry): void {
  known.set(id, { ...known.get(id), ...change });
  tell();
}

/** Updates an entry and persists the change. Use it only for values that are final. */
export async function keepEntry(id: Hex, change: Entry): Promise<void> {
  showEntry(id, change);
  await navigator.locks.request(`dekuper.entry ${id}`, async () =>
    store.put(`entry ${id}`, { ...(await store.get(`entry ${id}`)), ...change, id }),
  );
}

export const lastOf = (figures: Figures): Figures =>
  new Map([...figures].map(([name, points]) => [name, points.slice(-1)]));

function subscribe(listener: () => void): () => void {
  void load();
  listeners.add(listener);
  return () => listeners.delete(listener);
}

export const useEntries = (): Entries => useSyncExternalStore(subscribe, () => shown);
