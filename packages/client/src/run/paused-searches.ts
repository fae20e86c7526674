/**
 * Postpones a run's searches for a provider while a `CapacityWatch` waits for room. The record keeps its ordinary retry
 * times, so a supervisor that takes over begins with a search of its own.
 */

import { CapacityWatch, type PendingOffer } from "../lease/order/capacity-watch.ts";
import type { PeerConnections } from "../transport/connections.ts";
import type { RunRecord } from "./record.ts";

/** The longest pause, in seconds. Only a search finds new providers and new prices. */
export const MARKET_REFRESH_SECONDS = 300;

export class PausedSearches {
  /** Keyed like the record's `retries`. */
  readonly #paused = new Map<string, { readonly watch: CapacityWatch; readonly until: number }>();

  /** Pauses a search that has found no provider, unless there is none to wait for. `now` is Unix time. */
  pause(key: string, links: PeerConnections, pending: readonly PendingOffer[], now: number): void {
    if (pending.length === 0) return;
    this.#paused.set(key, {
      watch: new CapacityWatch(links, pending, now),
      until: now + MARKET_REFRESH_SECONDS,
    });
  }

  end(key: string): void {
    this.#paused.delete(key);
  }

  /** Polls the watches, and returns the record with the times at which its searches are really due. */
  apply(record: RunRecord, now: number): RunRecord {
    const retries = { ...record.retries };
    for (const [key, { watch, until }] of this.#paused) {
      const retry = retries[key];
      const { waits, waitsUntil = until } = record.terms ?? {};
      const latest = key === "hire" && !waits ? Math.min(until, waitsUntil) : until;
      if (retry?.againAt === undefined || now >= latest) this.#paused.delete(key);
      else retries[key] = { ...retry, againAt: watch.poll(now) ? now : latest };
    }
    return { ...record, retries };
  }
}
