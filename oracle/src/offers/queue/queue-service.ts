/** Connects the queue to the daemon: it gathers the facts that `Tickets` decides on, and answers the queue's requests. */

import {
  type AnswerOf,
  DekuperError,
  type Envelope,
  fewestOf,
  type LeaseRef,
  leaseSeconds,
  type RequestOf,
  type RunningLease,
  TICKET_SILENCE_SECONDS,
  UNKNOWN_TIME,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { leaseName, leaseOfName } from "../../base/lease-name.ts";
import { errorFields, type OracleLog, sanitizeText } from "../../base/log.ts";
import { usesIncompatibleImage } from "../../cluster/unfit-image.ts";
import type { Caller, RequestHandlers } from "../../peers/peer.ts";
import type { LeaseJournal, LeaseRecord } from "../../storage/journal/leases.ts";
import type { TicketJournal } from "../../storage/journal/tickets.ts";
import type { Accounts } from "../accounts.ts";
import type { Capacity, SellableCapacity } from "../capacity.ts";
import { gpusOf, type ResourceDemand } from "../plan/demand.ts";
import { type PriceList, placementOptionsFor } from "../plan/prices.ts";
import type { WaitingPods } from "../waiting-pods.ts";
import type { LabShares } from "./shares.ts";
import { type QueueFacts, type QueueLease, type TicketPlace, Tickets } from "./tickets.ts";

export interface QueueServiceDeps {
  readonly journal: Pick<LeaseJournal, "live" | "find">;
  readonly store: Pick<TicketJournal, "load" | "save">;
  readonly accounts: Pick<Accounts, "refusalOf" | "memberOf">;
  readonly capacity: Pick<Capacity, "read">;
  readonly pods: Pick<WaitingPods, "lastAsked" | "standingOf" | "dismiss">;
  readonly shares: Pick<LabShares, "refresh" | "total">;
  readonly isLab: boolean;
  /** Returns the nodes that may learn the members' shares. */
  readonly colleagues: () => readonly Address[];
  readonly settings: () => { readonly rates: PriceList; readonly consumers?: readonly Address[] | undefined };
  readonly endOf: (lease: LeaseRef) => number | undefined;
  /** Returns the chain's time, in Unix seconds. */
  readonly now: () => number;
  readonly log: Pick<OracleLog, "warn">;
  readonly signal: AbortSignal;
}

/** Who asks for machines. */
export interface Asker {
  readonly ticket?: Hex | undefined;
  readonly consumer?: Address | undefined;
  readonly lease?: LeaseRef | undefined;
}

const MAX_KNOWN_ACCOUNTS = 16_384;

export class QueueService implements Pick<RequestHandlers, "leave" | "queue" | "shares"> {
  /** Returns how a running lease uses its GPUs. */
  useOf: (lease: LeaseRecord) => Pick<RunningLease, "use" | "idleSince"> = () => ({});
  private readonly deps: QueueServiceDeps;
  private readonly tickets: Tickets;
  /** The member of each account, which never changes. */
  private readonly members = new Map<Address, Address>();
  private planned: { readonly stamp: string; readonly places: readonly TicketPlace[] } | undefined;

  constructor(deps: QueueServiceDeps) {
    this.deps = deps;
    const save: TicketJournal["save"] = (tickets) => {
      try {
        deps.store.save(tickets);
      } catch (error) {
        deps.log.warn({ error: errorFields(error) }, "queue-not-saved"); // the next change saves all tickets
      }
    };
    this.tickets = new Tickets(deps.store.load(), save, deps.now());
  }

  /** A node keeps a queue if it admits only known accounts. */
  get isOn(): boolean {
    return this.deps.isLab || this.deps.settings().consumers !== undefined;
  }

  setOpen(isOpen: boolean): void {
    this.tickets.setOpen(isOpen, this.deps.now());
  }

  /** Looks up what the synchronous methods need to know of other accounts and nodes. Never throws. */
  async refresh(consumer?: Address): Promise<void> {
    const isContested = this.tickets.members().size > 1;
    const { shares, colleagues } = this.deps;
    await Promise.all([this.lookUpMembers(consumer), isContested ? shares.refresh(colleagues()) : undefined]);
  }

  /** Tells whether a task may start now with these workers. */
  mayStart(capacity: SellableCapacity, asker: Asker, envelope: Envelope, demand: ResourceDemand): boolean {
    return this.tickets.placeOf(this.factsOf(capacity), requestOf(asker, envelope, demand)).isTurn;
  }

  /** Returns the Unix time at which a task that has to wait can expect its turn. */
  expectedStart(capacity: SellableCapacity, asker: Asker, envelope: Envelope): number | undefined {
    const request = requestOf(asker, envelope, this.leastDemandOf(envelope, capacity));
    const { isTurn, startsAt } = this.tickets.placeOf(this.factsOf(capacity), request);
    return isTurn ? undefined : startsAt;
  }

  /** Gives a lease its turn, if that has come. The caller must record the lease before it awaits anything. */
  admit(
    capacity: SellableCapacity,
    lease: Pick<LeaseRecord, "taskId" | "index" | "consumer" | "envelope" | "pools">,
    ticket: Hex | undefined,
  ): boolean {
    const { consumer, envelope } = lease;
    return this.tickets.admit(this.factsOf(capacity), {
      ...requestOf({ ticket }, envelope, demandOf(lease)),
      consumer,
      lease: leaseName(lease),
      member: this.memberOf(consumer),
      duration: envelope.duration,
    });
  }

  /** Tells whether a lease that ends at the Unix time `from` may go on `until` another. */
  async mayExtend(lease: LeaseRecord, from: number, until: number): Promise<boolean> {
    if (!this.isOn || until <= from) return true;
    return this.tickets.mayExtend(await this.read(), leaseName(lease), { ...demandOf(lease), from, until });
  }

  /** Tells whether a lease whose job has ended may run its consumer's next one, or has to leave its machines to the queue. */
  async mayContinue(lease: LeaseRecord, next: Envelope): Promise<boolean> {
    // A guest only fills time for which its host has the GPU anyway.
    if (!this.isOn || lease.sharedGpu !== undefined || this.tickets.members().size === 0) return true;
    const facts = await this.read();
    const need = {
      member: this.memberOf(lease.consumer),
      demand: demandOf(lease),
      seconds: leaseSeconds(next),
    };
    return this.tickets.mayContinue(facts, leaseName(lease), need);
  }

  /** Returns the fewest of some leases whose end would let more waiting runs start now. It spares the first ones if it can. */
  async wantedOf(leases: readonly LeaseRecord[]): Promise<readonly LeaseRecord[]> {
    if (!this.isOn || this.tickets.members().size === 0) return [];
    await this.refresh();
    const capacity = await this.deps.capacity.read(this.deps.signal);
    const turnsWithout = (gone: readonly LeaseRecord[]): number =>
      this.tickets.countTurns(this.factsOf({ ...capacity, ...capacity.without?.(gone) }));
    const most = turnsWithout(leases);
    return leases.reduce(
      (needed, lease) => {
        const others = needed.filter((other) => other !== lease);
        return turnsWithout(others) >= most ? others : needed;
      },
      turnsWithout([]) >= most ? [] : leases,
    );
  }

  /** Takes or renews the ticket of a consumer that may order this task here. */
  async wait(
    { ticket: id, envelope, group, notBefore, isStandby }: RequestOf<"wait">,
    consumer: Address,
  ): Promise<AnswerOf<"wait">> {
    const { capacity, signal } = this.deps;
    await this.refresh(consumer);
    const read = await capacity.read(signal);
    const facts = this.factsOf(read);
    const ticket = {
      id,
      consumer,
      member: this.memberOf(consumer),
      demand: this.leastDemandOf(envelope, read),
      seconds: leaseSeconds(envelope),
      duration: envelope.duration,
      group,
      isPaused: isStandby,
    };
    // A ticket that was served long ago is dropped by the first plan, and the client then takes a new one.
    const place =
      this.tickets.renew(ticket, facts.now, group && notBefore) &&
      this.placesOf(facts).find(({ ticket }) => ticket.id === id && ticket.consumer === consumer);
    if (!place) return { refused: { reason: place === false ? "queue-full" : "busy" } };
    const { isTurn, startsAt, aloneAt } = isStandby
      ? this.tickets.standbyOf(facts, ticket)
      : { ...place, aloneAt: undefined };
    return {
      position: place.position,
      isTurn,
      ...(startsAt !== undefined && { startsAt }),
      ...(aloneAt !== undefined && { aloneAt }),
    };
  }

  async leave(
    { ticket, keepsPlace }: RequestOf<"leave">,
    { consumer }: Pick<Caller, "consumer">,
  ): Promise<AnswerOf<"leave">> {
    const { journal, pods, now } = this.deps;
    const names = consumer ? this.tickets.leave(consumer, ticket, keepsPlace) : [];
    for (const lease of keepsPlace
      ? []
      : journal.live().filter((record) => names.includes(leaseName(record))))
      if (!lease.steps.has("hired") && (lease.quote?.expiry ?? 0) < now()) pods.dismiss(lease);
    return {};
  }

  async queue(_request: RequestOf<"queue">, { consumer }: Caller): Promise<AnswerOf<"queue">> {
    const { accounts, settings, journal, endOf } = this.deps;
    if (!this.isOn || consumer === undefined) return { refused: { reason: "no-queue" } };
    const refused = await accounts.refusalOf(consumer, settings().consumers);
    if (refused !== undefined) return { refused };
    const tickets = this.placesOf(await this.read()).map(({ ticket, position, contender, bookedAt }) => ({
      id: ticket.id,
      member: ticket.member,
      gpus: gpusOf(contender.demand),
      gpuModel: sanitizeText(ticket.demand.resources.gpuModel, 255),
      duration: ticket.duration,
      since: ticket.since,
      position,
      ...(bookedAt !== undefined && bookedAt < UNKNOWN_TIME && { startsAt: bookedAt }),
      isSilent: contender.isSilent === true,
      isStarting: contender.claim !== undefined,
    }));
    const leases = journal
      .live()
      .filter(isRunning)
      .map((lease) => {
        const { taskId, index, consumer, hiredAt = 0, keepsUntil: endsAt = endOf(lease) } = lease;
        const [member, gpus] = [this.memberOf(consumer), gpusOf(lease.envelope)];
        return {
          taskId,
          index,
          member,
          gpus,
          since: hiredAt,
          ...(endsAt !== undefined && { endsAt }),
          ...this.useOf(lease),
        };
      });
    return { tickets, leases };
  }

  async shares(_request: RequestOf<"shares">, { node }: Caller): Promise<AnswerOf<"shares">> {
    if (!this.isOn || node === undefined || !this.deps.colleagues().includes(node))
      throw new DekuperError("NOT_ALLOWED", "Only the nodes of the same lab learn who uses this one.");
    await this.lookUpMembers();
    // Leases that are being prepared do not count, or a group's turn here would cost it its turn at the next node.
    const leases = this.leasesOf().filter(({ state }) => state === "running");
    const shares = [...Map.groupBy(leases, ({ member }) => member)].map(([member, own]) => ({
      member,
      gpus: own.reduce((sum, { demand }) => sum + gpusOf(demand), 0),
    }));
    return { shares };
  }

  private async read(): Promise<QueueFacts> {
    await this.refresh();
    return this.factsOf(await this.deps.capacity.read(this.deps.signal));
  }

  /** All clients poll, so they share a plan for a second. */
  private placesOf(facts: QueueFacts): readonly TicketPlace[] {
    const stampOf = () => [facts.now, this.tickets.revision, facts.leases.map(({ state }) => state)].join();
    if (this.planned?.stamp !== stampOf()) {
      const places = this.tickets.places(facts);
      this.planned = { stamp: stampOf(), places };
    }
    return this.planned.places;
  }

  private factsOf({ free, owed, expiries, ordered }: SellableCapacity): QueueFacts {
    const { shares, now } = this.deps;
    return { free, owed, expiries, leases: this.leasesOf(ordered), elsewhere: shares.total(), now: now() };
  }

  /** A lease that was ordered after the capacity was read is missing from `counted`, and still has to claim its machines. */
  private leasesOf(counted?: ReadonlySet<string>): QueueLease[] {
    const { journal, pods } = this.deps;
    const now = this.deps.now();
    const stateOf = (lease: LeaseRecord): QueueLease["state"] | undefined => {
      if (lease.steps.has("hired"))
        return counted?.has(leaseName(lease)) === false ? "quoted" : isRunning(lease) ? "running" : "over";
      if ((lease.quote?.expiry ?? 0) >= now) return "quoted";
      const isWanted = Math.abs(now - pods.lastAsked(lease)) <= TICKET_SILENCE_SECONDS;
      return isWanted && pods.standingOf(lease).kind !== "refused" ? "preparing" : undefined;
    };
    // A ticket's lease may have come and gone since the last plan.
    const live = new Set(journal.live().map(leaseName));
    const closed = this.tickets
      .leases()
      .flatMap((name) => (!live.has(name) && journal.find(leaseOfName(name))) || []);
    return [...journal.live(), ...closed].flatMap((lease) => {
      const { consumer, envelope } = lease;
      const state = lease.isClosed ? "over" : stateOf(lease);
      const need = { demand: demandOf(lease), seconds: leaseSeconds(envelope) };
      return state
        ? { name: leaseName(lease), consumer, member: this.memberOf(consumer), state, ...need }
        : [];
    });
  }

  /** Returns the fewest workers with which a task starts, on any machines that are for sale and can run it. */
  private leastDemandOf(envelope: Envelope, capacity: SellableCapacity): ResourceDemand {
    const { resources } = envelope;
    const machines = capacity.machines.filter(({ unfit }) => !usesIncompatibleImage(unfit, envelope));
    const options = placementOptionsFor(resources, { machines, rates: this.deps.settings().rates });
    return {
      resources,
      workers: fewestOf(envelope),
      pools: [...new Set(options.flatMap(({ pools }) => pools))],
    };
  }

  private memberOf(consumer: Address): Address {
    return this.members.get(consumer) ?? consumer;
  }

  private async lookUpMembers(asking?: Address): Promise<void> {
    const { accounts, journal, settings } = this.deps;
    if (this.members.size > MAX_KNOWN_ACCOUNTS) this.members.clear();
    const wanted = new Set([...(asking ? [asking] : []), ...journal.live().map(({ consumer }) => consumer)]);
    const lookUp = async (account: Address) =>
      this.members.set(account, await accounts.memberOf(account, settings().consumers));
    // While the chain is down, an allowance counts for itself.
    await Promise.allSettled([...wanted].filter((account) => !this.members.has(account)).map(lookUp));
  }
}

const isRunning = ({ steps, result, left, keepsUntil }: LeaseRecord): boolean =>
  steps.has("hired") && ((result ?? left) === undefined || keepsUntil !== undefined);

const demandOf = ({ envelope, pools }: Pick<LeaseRecord, "envelope" | "pools">): ResourceDemand => ({
  resources: envelope.resources,
  workers: envelope.workers,
  pools,
});

const requestOf = ({ ticket, consumer, lease }: Asker, envelope: Envelope, demand: ResourceDemand) => ({
  ticket,
  consumer,
  lease: lease && leaseName(lease),
  demand,
  seconds: leaseSeconds(envelope),
});
