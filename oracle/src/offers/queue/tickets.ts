/**
 * Keeps a node's tickets, and notes on them what `planQueue` needs to remember: who holds GPUs, and who was overtaken by whom.
 * It does no I/O except `save`, and every method is synchronous, so that two requests cannot both get one turn.
 */

import { MAX_TICKETS, TICKET_SILENCE_SECONDS } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { StoredTicket } from "../../storage/journal/tickets.ts";
import { gpusOf } from "../plan/demand.ts";
import { type Contender, isSameGroup, type Place, planQueue, type QueueNode } from "../plan/queue.ts";
import type { Booking, CapacityOverTime } from "../plan/timeline.ts";

export const MAX_TICKETS_PER_MEMBER = 256;
/** How long a silent ticket keeps its place. */
export const TICKET_LIFETIME_SECONDS = 7 * 86_400;
/** How long a run keeps its reservation while the node cannot tell when it will have room. */
const UNFORESEEN_GRACE_SECONDS = 45;
/** How long a member counts as having just had a GPU. */
const HAND_OVER_SECONDS = 120;

type Need = Pick<Contender, "member" | "demand" | "seconds">;

/** A lease that is ordered, or that a client is preparing. */
export interface QueueLease extends Need {
  readonly name: string;
  readonly consumer: Address;
  readonly state: "preparing" | "quoted" | "running" | "over";
}

/** The node at the Unix time `now`. */
export interface QueueFacts extends CapacityOverTime {
  readonly leases: readonly QueueLease[];
  /** The GPUs that members use at the lab's other nodes. */
  readonly elsewhere: ReadonlyMap<Address, number>;
  readonly now: number;
}

/** A request for machines. An offer has neither a consumer nor a lease. */
export interface Request extends Pick<Need, "demand" | "seconds"> {
  readonly ticket?: Hex | undefined;
  readonly consumer?: Address | undefined;
  readonly lease?: string | undefined;
}

export type NewTicket = Omit<StoredTicket, "since" | "holdsSince" | "overtakenAt" | "passedBy" | "lease">;

export type Ticket = { -readonly [Key in keyof StoredTicket]: StoredTicket[Key] } & {
  heardAt: number;
  expectedAt?: number;
  notBefore?: number | undefined;
};

export interface TicketPlace extends Place {
  readonly ticket: Readonly<Ticket>;
  readonly position: number;
}

const OWN_KEY = "request";
const keyOf = ({ consumer, id }: Pick<Ticket, "consumer" | "id">): string => `${consumer} ${id}`;

export class Tickets {
  /** Oldest first. */
  private readonly tickets: Map<string, Ticket>;
  private readonly onChange: (tickets: readonly StoredTicket[]) => void;
  /** The leases with GPUs, and when each was last seen running. */
  private readonly lastUse = new Map<string, { readonly member: Address; readonly at: number }>();
  private closedAt: number | undefined;
  /** Counts the changes that may alter a plan. */
  revision = 0;

  /** After a restart, every client gets the usual time to be heard again. */
  constructor(stored: readonly StoredTicket[], save: Tickets["onChange"], now: number) {
    this.tickets = new Map(stored.map((ticket) => [keyOf(ticket), { ...ticket, heardAt: now }]));
    this.onChange = save;
  }

  members(): Set<Address> {
    return new Set([...this.tickets.values()].map(({ member }) => member));
  }

  /** Returns the names of the leases that were prepared for tickets. */
  leases(): string[] {
    return [...this.tickets.values()].flatMap(({ lease }) => lease ?? []);
  }

  /** Takes or renews a ticket, which is active unless it `isPaused`. Returns false if the queue is full. */
  renew(wanted: NewTicket, now: number, notBefore?: number): boolean {
    const known = this.tickets.get(keyOf(wanted));
    const own = known ? [] : [...this.tickets.values()].filter(({ member }) => member === wanted.member);
    if (!known && (own.length >= MAX_TICKETS_PER_MEMBER || this.tickets.size >= MAX_TICKETS)) return false;
    const { isPaused = false } = wanted;
    const ticket: Ticket = { since: now, ...known, ...wanted, isPaused, heardAt: now, notBefore };
    // If a group no longer fits once this ticket has joined it, no machine is being vacated for it.
    if (wanted.group && known?.isPaused) delete ticket.expectedAt;
    this.tickets.set(keyOf(wanted), ticket);
    if (JSON.stringify(known && toStored(known)) !== JSON.stringify(toStored(ticket))) this.save();
    else if (known && !isPaused && (isSilent(known, now) || known.notBefore !== notBefore)) this.revision++;
    return true;
  }

  /**
   * Removes a ticket and those of the group that has its id, or with `keepsPlace` skips it until it is renewed. Returns the
   * leases that were prepared for them.
   */
  leave(consumer: Address, id: Hex, keepsPlace = false): string[] {
    const isLeaving = (ticket: Ticket): boolean =>
      keepsPlace ? ticket.id === id && !ticket.isPaused : ticket.id === id || ticket.group?.id === id;
    const leaving = [...this.tickets.values()].filter(
      (ticket) => ticket.consumer === consumer && isLeaving(ticket),
    );
    for (const ticket of leaving)
      if (keepsPlace) ticket.isPaused = true;
      else this.tickets.delete(keyOf(ticket));
    if (leaving.length > 0) this.save();
    return leaving.flatMap(({ lease }) => lease ?? []);
  }

  /**
   * Notes whether the node takes orders. Clients turn away from one that does not, so afterwards those who were waiting get the
   * usual time to be heard again. Otherwise the first to notice would overtake them.
   */
  setOpen(isOpen: boolean, now: number): void {
    const { closedAt } = this;
    this.closedAt = isOpen ? undefined : (closedAt ?? now);
    if (!isOpen || closedAt === undefined) return;
    const waiting = [...this.tickets.values()].filter(
      ({ heardAt }) => heardAt >= closedAt - TICKET_SILENCE_SECONDS,
    );
    for (const ticket of waiting) Object.assign(ticket, { heardAt: now, isPaused: false });
    if (waiting.length > 0) this.save();
  }

  /** Returns the tickets in their order. */
  places(facts: QueueFacts): TicketPlace[] {
    return this.plan(facts)
      .flatMap((place) => {
        const ticket = this.tickets.get(place.contender.key);
        return ticket ? { ...place, ticket } : [];
      })
      .map((place, index) => ({ ...place, position: index + 1 }));
  }

  /** Counts the waiting runs that could start now on GPUs, without noting anything on their tickets. */
  countTurns(facts: QueueFacts): number {
    return planQueue(this.contendersOf(facts), this.nodeOf(facts), facts.now).filter(
      ({ contender, bookedAt }) => bookedAt === facts.now && gpusOf(contender.demand) > 0,
    ).length;
  }

  /** Tells when a request could be served, without changing anything for it. */
  placeOf(facts: QueueFacts, request: Request): Place {
    return this.planWith(facts, request).own;
  }

  /** Tells when a paused ticket would be served if it were active: beside the rest of its group, and `aloneAt` without it. */
  standbyOf(
    facts: QueueFacts,
    ticket: NewTicket,
  ): Pick<Place, "isTurn" | "startsAt"> & { aloneAt: number | undefined } {
    const request = {
      ticket: ticket.id,
      consumer: ticket.consumer,
      demand: ticket.demand,
      seconds: ticket.seconds,
    };
    const { places, own } = this.planWith(facts, request);
    const isFellow = ({ contender }: Place) => !contender.isSilent && isSameGroup(contender, own.contender);
    const fellows = places
      .filter((place) => place !== own && isFellow(place))
      .map(({ contender }) => contender.key);
    const alone = fellows.length === 0 ? own : this.planWith(facts, request, fellows).own;
    return { isTurn: own.isTurn, startsAt: own.startsAt, aloneAt: alone.startsAt };
  }

  /** Lets the node prepare a lease if it is its turn. From then on, the lease must be among the facts. */
  admit(facts: QueueFacts, request: Request & NewLease): boolean {
    const { now } = facts;
    const { lease, consumer, member, demand, seconds, duration } = request;
    const { places, own } = this.planWith(facts, request);
    if (!own.isTurn) return false;
    const known = this.ticketFor(request);
    if (known?.lease === lease) known.heardAt = now;
    if (own.contender.claim !== undefined) return true;
    const at = places.indexOf(own);
    const waiting = (some: readonly Place[]): Ticket[] =>
      some.flatMap(({ contender, bookedAt = now }) =>
        contender.claim === undefined && bookedAt > now && !isSameGroup(contender, own.contender)
          ? (this.tickets.get(contender.key) ?? [])
          : [],
      );
    const passed = waiting(places.slice(0, at));
    for (const ticket of passed) ticket.passedBy = [...new Set([...(ticket.passedBy ?? []), lease])];
    const overtaken = gpusOf(demand) === 0 || !known ? [] : this.overtakenBy(known, waiting(places), passed);
    for (const ticket of overtaken) ticket.overtakenAt ??= now;
    const id = request.ticket;
    if (id !== undefined && !known) this.renew({ id, consumer, member, demand, seconds, duration }, now);
    const ticket = this.ticketFor(request);
    if (ticket) Object.assign(ticket, { lease, heardAt: now, isPaused: false });
    if (ticket || passed.length > 0) this.save();
    return true;
  }

  /** Tells whether a lease may keep its machines for longer, which it may unless that delays a run that it has passed. */
  mayExtend(facts: QueueFacts, lease: string, extension: Booking): boolean {
    const passed = this.plan(facts).filter(({ contender: { key }, bookedAt }) => {
      return bookedAt !== undefined && this.tickets.get(key)?.passedBy?.includes(lease);
    });
    if (passed.length === 0) return true;
    const node = { ...this.nodeOf(facts), owed: [...facts.owed, extension] };
    const after = planQueue(this.contendersOf(facts), node, facts.now);
    return passed.every(({ contender: { key }, bookedAt = 0 }) => {
      return (after.find(({ contender }) => contender.key === key)?.bookedAt ?? Infinity) <= bookedAt;
    });
  }

  /**
   * Tells whether a lease may run its member's next job, which it may if no run that waits for such machines would be ahead of
   * that job once the lease had ended. The member's oldest ticket for as many GPUs stands for the job.
   */
  mayContinue(facts: QueueFacts, lease: string, next: Need): boolean {
    this.plan(facts);
    const leases = facts.leases.filter(({ name }) => name !== lease);
    const contenders = this.contendersOf(facts);
    const isWaiting = ({ isSilent, claim }: Contender): boolean => !isSilent && claim === undefined;
    const isAlike = ({ member, demand, group }: Contender): boolean =>
      member === next.member && gpusOf(demand) === gpusOf(next.demand) && group === undefined;
    const known = contenders.find((contender) => isWaiting(contender) && isAlike(contender));
    const own = known ?? { key: OWN_KEY, ...next };
    const places = planQueue(
      known ? contenders : [...contenders, own],
      this.nodeOf({ ...facts, leases }),
      facts.now,
    );
    const { pools } = next.demand;
    const isRival = ({ contender, isTurn }: Place): boolean =>
      !isTurn &&
      isWaiting(contender) &&
      !isAlike(contender) &&
      (contender.demand.pools?.some((pool) => pools?.includes(pool) ?? true) ?? true);
    const at = places.findIndex(({ contender }) => contender === own);
    if (places.slice(0, at).some(isRival)) return false;
    const rivals = places.filter(isRival).flatMap(({ contender }) => this.tickets.get(contender.key) ?? []);
    const overtaken = this.overtakenBy(this.tickets.get(own.key) ?? next, rivals, []);
    if (!overtaken.some(({ overtakenAt }) => overtakenAt === undefined)) return true;
    for (const ticket of overtaken) ticket.overtakenAt ??= facts.now;
    this.save();
    return true;
  }

  /** Only each member's oldest run ages, or a long list of runs would soon be ahead of everybody. */
  private overtakenBy(
    winner: Pick<Ticket, "member">,
    waiting: readonly Ticket[],
    passed: readonly Ticket[],
  ): Ticket[] {
    const all = [...this.tickets.values()];
    const at = all.indexOf(winner as Ticket);
    const older = all.slice(0, at < 0 ? undefined : at).filter((ticket) => waiting.includes(ticket));
    return [...Map.groupBy(older, ({ member }) => member).values()]
      .flatMap((own) => own.slice(0, 1))
      .filter((ticket) => ticket.member !== winner.member && !passed.includes(ticket));
  }

  private plan(facts: QueueFacts): Place[] {
    const { now } = facts;
    let hasChanged = this.tidy(facts);
    const places = planQueue(this.contendersOf(facts), this.nodeOf(facts), now);
    for (const { contender, startsAt, isHolding } of places) {
      const ticket = this.tickets.get(contender.key);
      if (ticket === undefined) continue;
      if (startsAt !== undefined) ticket.expectedAt = now;
      if (!isHolding || ticket.holdsSince !== undefined) continue;
      ticket.holdsSince = now;
      hasChanged = true;
    }
    if (hasChanged) this.save();
    return places;
  }

  /** `without` has the keys of tickets to leave out. */
  private planWith(
    facts: QueueFacts,
    request: Request,
    without: readonly string[] = [],
  ): { places: Place[]; own: Place } {
    this.plan(facts);
    const { demand, seconds, lease, consumer } = request;
    const ticket = this.ticketFor(request);
    // `planLeaseAdmission` decides among the orders of one account, and an offer without a ticket promises nothing.
    const isOwnRival = ({ name, consumer: other }: QueueLease): boolean =>
      name !== lease && !ticket && request.ticket === undefined && (consumer ?? other) === other;
    const contenders = this.contendersOf(facts, isOwnRival).filter(({ key }) => !without.includes(key));
    const key = ticket ? keyOf(ticket) : (lease ?? OWN_KEY);
    const known = contenders.find((contender) => contender.key === key);
    const own: Contender = {
      ...(known ?? { key, member: consumer ?? "0x", isNewcomer: true }),
      ...(ticket && ticket.lease !== lease && { claim: undefined }),
      demand,
      seconds,
      isSilent: false,
    };
    const all = known ? contenders.with(contenders.indexOf(known), own) : [...contenders, own];
    const places = planQueue(all, this.nodeOf(facts), facts.now);
    return { places, own: places.find(({ contender }) => contender === own) as Place };
  }

  private ticketFor({ ticket: id, consumer, lease }: Request): Ticket | undefined {
    return [...this.tickets.values()].find((ticket) =>
      id === undefined
        ? lease !== undefined && ticket.lease === lease
        : ticket.id === id && (consumer ?? ticket.consumer) === ticket.consumer,
    );
  }

  /** `isIgnored` is asked about the leases that are being prepared without a ticket. */
  private contendersOf({ leases, now }: QueueFacts, isIgnored?: (lease: QueueLease) => boolean): Contender[] {
    const tickets = [...this.tickets.values()];
    const claims = leases.filter(({ state }) => state === "preparing" || state === "quoted");
    const asClaim = ({ name, state, demand, seconds }: QueueLease) => {
      const passed = state === "quoted" ? [] : tickets.filter(({ passedBy }) => passedBy?.includes(name));
      return { demand, seconds, isSilent: false, notBefore: undefined, claim: { behind: passed.map(keyOf) } };
    };
    const ticketless = claims.filter(
      (claim) => !tickets.some(({ lease }) => lease === claim.name) && !isIgnored?.(claim),
    );
    return [
      ...ticketless.map((claim) => ({ key: claim.name, member: claim.member, ...asClaim(claim) })),
      ...tickets.map((ticket) => {
        const claim = claims.find(({ name }) => name === ticket.lease);
        return {
          ...ticket,
          key: keyOf(ticket),
          isSilent: isSilent(ticket, now),
          wasExpected: Math.abs(now - (ticket.expectedAt ?? -Infinity)) <= UNFORESEEN_GRACE_SECONDS,
          ...(claim && asClaim(claim)),
        };
      }),
    ];
  }

  private nodeOf({ free, owed, expiries, leases, elsewhere, now }: QueueFacts): QueueNode {
    const use = new Map(elsewhere);
    const running = leases.filter(({ state, demand }) => state === "running" && gpusOf(demand) > 0);
    for (const { name, member, demand } of running) {
      use.set(member, (use.get(member) ?? 0) + gpusOf(demand));
      this.lastUse.set(name, { member, at: now });
    }
    const releasedAt = new Map<Address, number>();
    for (const [name, { member, at }] of this.lastUse)
      if (Math.abs(now - at) > HAND_OVER_SECONDS) this.lastUse.delete(name);
      else if (!running.some((lease) => lease.name === name))
        releasedAt.set(member, Math.max(at, releasedAt.get(member) ?? 0));
    return { free, owed, expiries, use, releasedAt };
  }

  /** Drops the tickets that are served or abandoned. Returns true if there were any. */
  private tidy({ leases, now }: QueueFacts): boolean {
    const before = this.tickets.size;
    const states = new Map(leases.map(({ name, state }) => [name, state]));
    for (const [key, ticket] of this.tickets) {
      const state = states.get(ticket.lease ?? "");
      if (state === "running" || state === "over" || now > ticket.heardAt + TICKET_LIFETIME_SECONDS)
        this.tickets.delete(key);
      ticket.passedBy &&= ticket.passedBy.filter((name) => states.has(name));
    }
    return this.tickets.size < before;
  }

  private save(): void {
    this.revision++;
    this.onChange([...this.tickets.values()].map(toStored));
  }
}

interface NewLease extends Pick<NewTicket, "member" | "duration"> {
  readonly consumer: Address;
  readonly lease: string;
}

/** A time in the future is as stale as one in the past, because the clock was wrong then. */
const isSilent = ({ isPaused, heardAt }: Ticket, now: number): boolean =>
  isPaused === true || Math.abs(now - heardAt) > TICKET_SILENCE_SECONDS;

const toStored = ({ heardAt: _, expectedAt: __, notBefore: ___, ...ticket }: Ticket): StoredTicket => ticket;
