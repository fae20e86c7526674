/**
 * The tickets of runs that start together, which queue as one large run. Each member keeps its turn while it waits for the
 * others', and tells its nodes when those expect room, so that short runs can use the reservation until then.
 */

import { UNKNOWN_TIME } from "@dekuper/protocol/internal";
import type { Address, Hex } from "viem";
import { type Clock, unixSecondsOf } from "../../base/clock.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import type { PendingOffer } from "./capacity-watch.ts";
import { type QueuePlace, QueueTicket, type Ticket } from "./queue-ticket.ts";

export class GangTicket implements Ticket {
  readonly id: Hex;
  readonly #links: Pick<PeerConnections, "ask">;
  readonly #since: number;
  readonly #tickets = new Map<Hex, QueueTicket>();
  /** True while a member waits only for nodes without a queue. */
  #isBlocked = false;

  /** `id` is the lead's, and `since` is when the group was submitted, in Unix milliseconds. */
  constructor(links: Pick<PeerConnections, "ask">, id: Hex, since: number) {
    this.#links = links;
    this.id = id;
    this.#since = since;
  }

  /** Returns a member's ticket. */
  of(id: Hex): QueueTicket {
    const gang = { id: this.id, notBefore: () => this.#othersExpectRoomAt(id) };
    const ticket = this.#tickets.get(id) ?? new QueueTicket(this.#links, id, this.#since, gang);
    this.#tickets.set(id, ticket);
    return ticket;
  }

  get nodes(): readonly Address[] {
    return [...new Set([...this.#tickets.values()].flatMap(({ nodes }) => nodes))];
  }

  get hasNews(): boolean {
    const queued = this.#queued();
    return !this.#isBlocked && queued.length > 0 && queued.every(({ hasNews }) => hasNews);
  }

  /** The place of the member that is expected to start last. */
  get place(): QueuePlace | undefined {
    const startOf = ({ expectedStartAt = UNKNOWN_TIME }: QueuePlace): number => expectedStartAt;
    return this.#queued()
      .flatMap(({ place }) => place ?? [])
      .sort((one, other) => startOf(other) - startOf(one) || other.position - one.position)[0];
  }

  async join(pending: readonly PendingOffer[], now: number): Promise<void> {
    const byMember = Map.groupBy(pending, ({ request }) => request.ticket);
    this.#isBlocked = [...byMember.values()].some((own) => own.every((one) => !one.turnsNeeded));
    await Promise.all([...this.#tickets].map(([id, ticket]) => ticket.join(byMember.get(id) ?? [], now)));
  }

  poll(now: number): void {
    for (const ticket of this.#queued()) {
      // A member that had a turn at several nodes would keep the others from theirs.
      const [, ...spare] = ticket.turns.toSorted(
        (one, other) => this.#demandAt(one, ticket) - this.#demandAt(other, ticket),
      );
      if (spare.length > 0) ticket.skip(spare);
      ticket.poll(now);
    }
  }

  async keepAlive(clock: Clock, signal: AbortSignal): Promise<void> {
    while (this.#queued().length > 0 && !signal.aborted) {
      for (const ticket of this.#queued()) ticket.poll(unixSecondsOf(clock));
      await clock.sleep(1_000, signal).catch(() => undefined); // an abort ends the loop
    }
  }

  choose(offer: Parameters<Ticket["choose"]>[0]): void {
    this.of(this.id).choose(offer);
  }

  async leave(): Promise<void> {
    await Promise.all([...this.#tickets.values()].map((ticket) => ticket.leave()));
  }

  #queued(): QueueTicket[] {
    return [...this.#tickets.values()].filter(({ queues }) => queues.length > 0);
  }

  #waitingBesides(id: Hex): QueueTicket[] {
    return this.#queued().filter((other) => other.id !== id && other.turns.length === 0);
  }

  /** Returns how much the other members depend on a node. One that has no alternative counts most. */
  #demandAt(node: Address, { id }: QueueTicket): number {
    const wanting = this.#waitingBesides(id).filter(({ queues }) => queues.includes(node));
    return wanting.reduce((sum, { queues }) => sum + 1 / queues.length, 0);
  }

  #othersExpectRoomAt(id: Hex): number | undefined {
    if (this.#isBlocked) return UNKNOWN_TIME;
    const times = this.#waitingBesides(id).map(({ place }) => place?.expectedStartAt ?? UNKNOWN_TIME);
    return times.length === 0 ? undefined : Math.max(...times);
  }
}
