/**
 * Postpones a run's searches for a provider while a `CapacityWatch` waits for room, or a `QueueTicket` for its turn. The record
 * keeps its ordinary retry times, so a supervisor that takes over begins with a search of its own.
 */

import { CapacityWatch, type PendingOffer, searchBackoff } from "../lease/order/capacity-watch.ts";
import { GangTicket } from "../lease/order/gang-ticket.ts";
import { QueueTicket, type Ticket } from "../lease/order/queue-ticket.ts";
import type { StoredError } from "../model/stored-error.ts";
import type { PeerConnections } from "../transport/connections.ts";
import type { Step } from "./plan.ts";
import { hasPlaceChanged, holdersIn, ticketIdOf, withPlace } from "./queue-place.ts";
import { type RunRecord, stopRequestOf } from "./record.ts";
import { isLead } from "./roles/members.ts";
import type { StepContext } from "./steps/context.ts";
import { waitingActivity } from "./waiting.ts";

/** The longest pause, in seconds. Only a search finds new providers and new prices. */
export const MARKET_REFRESH_SECONDS = 300;

export class PausedSearches {
  /** Both are keyed like the record's `retries`. */
  readonly #paused = new Map<string, { readonly watch: CapacityWatch; readonly since: number }>();
  readonly #tickets = new Map<string, Ticket>();
  #leaving: Promise<unknown> = Promise.resolve();

  /** Ends a pause, because its step is taken. Returns the step's ticket, if it may wait for a provider. */
  resume(key: string, { kind }: Step, record: RunRecord, links: PeerConnections): Ticket | undefined {
    this.#paused.delete(key);
    const { waits, waitsUntil } = record.terms ?? {};
    const mayWait = kind === "hire" ? waits || waitsUntil : kind === "replace" || kind === "move";
    if (mayWait && !this.#tickets.has(key)) {
      const Kind = kind === "hire" && isLead(record) ? GangTicket : QueueTicket;
      const holders = holdersIn(record.retries[key]?.error);
      this.#tickets.set(key, new Kind(links, ticketIdOf(record, key), record.createdAt, holders));
    }
    return this.#tickets.get(key);
  }

  /** Pauses a search that has found no provider, unless there is none to wait for. `now` is Unix time. */
  async pause(
    key: string,
    links: PeerConnections,
    pending: readonly PendingOffer[],
    now: number,
  ): Promise<void> {
    const ticket = this.#tickets.get(key);
    const watched = pending.filter(({ turnsNeeded }) => ticket === undefined || turnsNeeded === undefined);
    if (pending.length > 0)
      this.#paused.set(key, { watch: new CapacityWatch(links, watched, now), since: now });
    await ticket?.join(pending, now);
  }

  /** Gives a step's ticket back, because it has succeeded or is given up. */
  end(key: string): void {
    this.#leaving = Promise.all([this.#leaving, this.#tickets.get(key)?.leave()]);
    this.#tickets.delete(key);
  }

  /** Resolves once the nodes have heard of the tickets that were given back. The others wait for the next supervisor. */
  async settled(): Promise<void> {
    await this.#leaving;
  }

  /** Adds a step's place in the queues to its error, which is where the record keeps it. */
  placed(key: string, error: StoredError): StoredError {
    const ticket = this.#tickets.get(key);
    return ticket === undefined ? error : withPlace(error, ticket.nodes, ticket.place);
  }

  /** Records and announces the places that have changed. */
  async record({ account, record, update, emit }: StepContext): Promise<void> {
    for (const [key, { place }] of this.#tickets) {
      const retry = record.retries[key];
      if (retry === undefined || !this.#paused.has(key) || !hasPlaceChanged(retry.error, place)) continue;
      const error = this.placed(key, retry.error);
      await update((now) =>
        now.retries[key] ? { ...now, retries: { ...now.retries, [key]: { ...retry, error } } } : now,
      );
      emit(waitingActivity(record, key, error, account.now()));
    }
  }

  /** Polls the watches, and returns the record with the times at which its searches are really due. With `isDue`, the launch is due now. */
  apply(record: RunRecord, now: number, isDue = false): RunRecord {
    const retries = { ...record.retries };
    const isOver = record.end !== undefined || stopRequestOf(record) !== undefined;
    for (const key of this.#tickets.keys()) if (isOver || retries[key]?.againAt === undefined) this.end(key);
    for (const [key, { watch, since }] of this.#paused) {
      const retry = retries[key];
      const until = since + MARKET_REFRESH_SECONDS;
      const { waits, waitsUntil = until } = record.terms ?? {};
      const latest = key === "hire" && !waits ? Math.min(until, waitsUntil) : until;
      const ticket = this.#tickets.get(key);
      ticket?.poll(now);
      const isTurn = ticket?.hasNews === true && now >= since + searchBackoff(1);
      if (retry?.againAt === undefined || now >= latest) this.#paused.delete(key);
      else retries[key] = { ...retry, againAt: isTurn || watch.poll(now) ? now : latest };
    }
    if (isDue && retries.hire?.againAt !== undefined) retries.hire = { ...retries.hire, againAt: now };
    return { ...record, retries };
  }
}
