/**
 * The tickets of runs that start together, which queue as one large run. Each member reserves at one node, and each node
 * books the members that it has for the same time. All nodes hear when the last of them expects room, so that short runs
 * can use the reservations until then.
 *
 * Only the nodes know their machines, so the members are placed by local search: those that hold the gang up move to a node
 * with an earlier start, or another member makes room for them. Gangs cannot deadlock, because all nodes serve the oldest first.
 */

import { type TicketGroup, UNKNOWN_TIME } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { type Clock, unixSecondsOf } from "../../base/clock.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import type { PendingOffer } from "./capacity-watch.ts";
import { type Alternative, MemberTicket } from "./member-ticket.ts";
import { leaveQueues, type QueuePlace, renewalSeconds, type Ticket } from "./queue-ticket.ts";

/** How often to look for a better placement. */
const PLACEMENT_SECONDS = 15;
/** A member gives up its reservation only for a start that is this much earlier, or for a turn. */
const MIN_GAIN_SECONDS = 60;

export class GangTicket implements Ticket {
  readonly id: Hex;
  readonly #links: Pick<PeerConnections, "ask">;
  readonly #group: TicketGroup;
  readonly #members = new Map<Hex, MemberTicket>();
  /** The nodes that got tickets from an earlier supervisor. */
  #inherited: readonly Address[];
  /** True while a member waits only for nodes without a queue. */
  #isBlocked = false;
  #requests: Promise<void> = Promise.resolve();
  #isPolling = false;
  #renewedAt = 0;
  #placedAt = 0;
  /** The state of a generator that varies the search, so that it does not go round in circles. */
  #random = 1;

  /** `id` is the lead's, and `since` is when the group was submitted, in Unix milliseconds. */
  constructor(links: Pick<PeerConnections, "ask">, id: Hex, since: number, holders: readonly Address[] = []) {
    this.#links = links;
    this.id = id;
    this.#group = { id, since: Math.floor(since) };
    this.#inherited = holders;
  }

  /** Returns a member's ticket. */
  of(id: Hex): MemberTicket {
    const member =
      this.#members.get(id) ??
      new MemberTicket(id, {
        links: this.#links,
        group: this.#group,
        notBefore: () => this.#notBefore(),
        enqueue: (work) => void this.#enqueue(work),
      });
    this.#members.set(id, member);
    return member;
  }

  get nodes(): readonly Address[] {
    const own = [...this.#members.values()].flatMap(({ holders }) => [...holders]);
    return [...new Set([...this.#inherited, ...own])];
  }

  get hasNews(): boolean {
    const queued = this.#queued();
    const isTurn = queued.length > 0 && this.#notBefore() === undefined;
    return isTurn || queued.some(({ isRefused }) => isRefused);
  }

  /** The place of the member that is expected to start last. */
  get place(): QueuePlace | undefined {
    const startOf = ({ expectedStartAt = UNKNOWN_TIME }: QueuePlace): number => expectedStartAt;
    return this.#queued()
      .flatMap(({ place }) => place ?? [])
      .sort((one, other) => startOf(other) - startOf(one) || other.position - one.position)[0];
  }

  join(pending: readonly PendingOffer[], now: number): Promise<void> {
    const byMember = Map.groupBy(pending, ({ request }) => request.ticket);
    return this.#enqueue(async () => {
      this.#isBlocked = [...byMember.values()].some((own) => own.every((one) => !one.turnsNeeded));
      const queuesOf = ({ id }: MemberTicket) => byMember.get(id)?.filter((one) => one.turnsNeeded) ?? [];
      await Promise.all([...this.#members.values()].map((member) => member.join(queuesOf(member))));
      await this.#refresh(now, true);
    });
  }

  poll(now: number): void {
    const isDue = now >= this.#renewedAt + renewalSeconds(this.place?.position ?? 1);
    if (this.#isPolling || !isDue) return;
    this.#isPolling = true;
    void this.#enqueue(async () => {
      await this.#refresh(now, now >= this.#placedAt + PLACEMENT_SECONDS);
      this.#isPolling = false;
    });
  }

  async keepAlive(clock: Clock, signal: AbortSignal): Promise<void> {
    while (this.#queued().length > 0 && !signal.aborted) {
      this.poll(unixSecondsOf(clock));
      await clock.sleep(1_000, signal).catch(() => undefined); // an abort ends the loop
    }
  }

  choose(offer: Parameters<Ticket["choose"]>[0]): void {
    this.of(this.id).choose(offer);
  }

  leave(): Promise<void> {
    for (const member of this.#members.values()) member.queues = [];
    return this.#enqueue(async () => {
      const leaving = [...this.#members.values()].map(({ id, holders }) =>
        leaveQueues(this.#links, id, [...holders]),
      );
      leaving.push(leaveQueues(this.#links, this.id, this.#inherited)); // the lead's id stands for the group
      this.#inherited = [];
      this.#members.clear();
      await Promise.all(leaving);
    });
  }

  /** `work` never throws. */
  #enqueue(work: () => Promise<void>): Promise<void> {
    this.#requests = this.#requests.then(work);
    return this.#requests;
  }

  #queued(): MemberTicket[] {
    return [...this.#members.values()].filter(({ queues }) => queues.length > 0);
  }

  /** Returns the members that hold the gang up, those with the fewest choices and the most GPUs first. */
  #last(): MemberTicket[] {
    const waiting = this.#queued().filter(({ turns }) => turns.length === 0);
    const latest = Math.max(...waiting.map(({ startsAt }) => startsAt));
    return waiting
      .filter(({ startsAt }) => startsAt > latest - MIN_GAIN_SECONDS)
      .sort((one, other) => one.queues.length - other.queues.length || gpusOf(other) - gpusOf(one));
  }

  #notBefore(): number | undefined {
    if (this.#isBlocked) return UNKNOWN_TIME;
    const last = this.#last();
    return last.length === 0 ? undefined : Math.max(...last.map(({ startsAt }) => startsAt));
  }

  async #refresh(now: number, mayMove: boolean): Promise<void> {
    const renew = () => Promise.all(this.#queued().map((member) => member.renew(now)));
    const told = this.#notBefore();
    this.#renewedAt = now;
    await renew();
    if (mayMove) this.#placedAt = now;
    const hasMoved = mayMove && (await this.#place(now));
    if (hasMoved) await renew(); // the nodes that members have left may be ready sooner
    if (hasMoved || this.#notBefore() !== told) await renew();
  }

  /** Improves the placement, and tells whether it has changed. */
  async #place(now: number): Promise<boolean> {
    const homes = () =>
      this.#queued()
        .map(({ home }) => home)
        .join();
    const before = homes();
    const stuck = new Map<MemberTicket, readonly Alternative[]>();
    for (const member of this.#last()) {
      if (homes() !== before) await member.renew(now);
      const alternatives = member.turns.length > 0 ? [] : await member.alternatives();
      const [best] = alternatives;
      if (best && (member.home === undefined || isEarlier(best.startsAt, member.startsAt)))
        await this.#move(member, best, now);
      else stuck.set(member, alternatives);
    }
    if (homes() === before) await this.#makeRoom(stuck, now);
    return homes() !== before;
  }

  /** Gives one stuck member a node at which only the gang's other members are in its way. */
  async #makeRoom(stuck: ReadonlyMap<MemberTicket, readonly Alternative[]>, now: number): Promise<void> {
    const wishes = [...stuck].flatMap(([member, alternatives]) =>
      alternatives.flatMap((wanted) =>
        isEarlier(wanted.aloneAt, member.startsAt) ? { member, wanted } : [],
      ),
    );
    this.#random = (this.#random * 48_271) % (2 ** 31 - 1);
    const { member, wanted } = wishes[this.#random % wishes.length] ?? {};
    if (member === undefined || wanted === undefined) return;
    const limit = member.startsAt;
    for (const other of this.#queued().filter(({ home }) => home === wanted.queue.node)) {
      const [refuge] = await other.alternatives();
      if (refuge === undefined || !isEarlier(refuge.startsAt, limit)) continue;
      await this.#move(other, refuge, now);
      const [best] = await member.alternatives();
      if (best && isEarlier(best.startsAt, limit)) return this.#move(member, best, now);
    }
    // A gang without an expected start has nothing to lose. Whoever is crowded out looks for another node next time.
    if (limit === UNKNOWN_TIME) await this.#move(member, wanted, now);
  }

  async #move(member: MemberTicket, to: Alternative, now: number): Promise<void> {
    await member.moveTo(to, now);
    for (const other of this.#queued()) if (other.home === member.home) other.follow(member);
  }
}

const isEarlier = (time: number, than: number): boolean => time <= than - MIN_GAIN_SECONDS;

function gpusOf({ queues: [queue] }: MemberTicket): number {
  return queue ? queue.request.envelope.resources.gpus * queue.request.envelope.workers : 0;
}
