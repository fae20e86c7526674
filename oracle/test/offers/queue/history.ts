/**
 * Plays generated arrivals at several workstations, with the daemon's `Tickets` and the SDK's `QueueTicket`. Members submit
 * single runs, bursts and runs for two workstations. Laptops sleep, daemons restart, runs end early or ask for more time, and some
 * clients are of a release without tickets.
 */

import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import type { RequestOf } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { QueueTicket } from "../../../../packages/client/src/lease/order/queue-ticket.ts";
import type { TicketPlace } from "../../../src/offers/queue/tickets.ts";
import { checkOrder, checkSchedule, isWaiting } from "./rules.ts";
import { type Job, need, Workstation } from "./workstation.ts";

const TICK_SECONDS = 20;
const PREPARATION_TICKS = 2;
/** How late a run may be for its reservation: the runs before it are prepared first, and its client polls. */
const SLACK_SECONDS = 10 * TICK_SECONDS;
const MAX_TICKS = 20_000;

export type QueueEvent =
  | "backfill"
  | "reservation kept"
  | "extension refused"
  | "group started"
  | "served without a ticket"
  | "silent client skipped"
  | "restart"
  | "aged";

interface Run extends Job {
  readonly arrivesAt: number;
  readonly nodes: readonly Station[];
  readonly sites: number;
  readonly runsFor: number;
  client?: QueueTicket | undefined;
  sleepsUntil: number;
  preparing?: { readonly at: readonly Station[]; ticks: number } | undefined;
  startedAt?: number;
}

class Station extends Workstation {
  readonly arrivals: string[] = [];
  readonly overtakenAt = new Map<string, number>();
  readonly endedAt = new Map<Address, number>();
  /** When each ticket for which GPUs are held must have started. */
  readonly promises = new Map<string, number>();
  /** The tickets that each lease has passed because it ends in time. */
  readonly backfilled = new Map<string, readonly string[]>();
  /** Since when each ticket has let its turn go unused. */
  readonly unused = new Map<string, number>();
  address: Address = "0x";
  checked = "";
  #planned: { readonly stamp: string; readonly places: TicketPlace[] } | undefined;

  places(isFresh = false): TicketPlace[] {
    const stampOf = () => [this.now, this.tickets.revision, this.leases.size].join();
    if (isFresh || this.#planned?.stamp !== stampOf()) {
      const places = this.tickets.places(this.facts());
      this.#planned = { stamp: stampOf(), places };
    }
    return this.#planned.places;
  }
}

class Lab {
  readonly events = new Set<QueueEvent>();
  readonly nodes: readonly Station[];
  readonly runs: Run[] = [];
  now = 1_000_000;
  #state: number;

  constructor(seed: number) {
    this.#state = Math.imul(seed, 0x9e3779b1);
    this.nodes = Array.from({ length: 2 + this.below(3) }, () => new Station(this.pick([1, 2, 2, 4, 8])));
    for (const [at, node] of this.nodes.entries()) {
      node.address = `0x${at}`;
      node.elsewhere = () => {
        const leases = this.nodes.flatMap((other) => (other === node ? [] : other.running));
        const own = [...Map.groupBy(leases, ({ member }) => member)];
        return new Map(
          own.map(([member, some]) => [member, some.reduce((sum, { job }) => sum + job.gpus, 0)]),
        );
      };
    }
    const minutes = seed % 25 === 0 ? 400 : 20;
    for (let arrivesAt = this.now; this.runs.length < 24; arrivesAt += this.below(10 * minutes)) {
      const member = this.pick<Address>(["0xa", "0xa", "0xb", "0xc", "0xd"]);
      const gpus = Math.min(this.pick([1, 1, 1, 2, 2, 4, 8]), this.pick(this.nodes).gpus);
      const fitting = this.nodes.filter((node) => node.gpus >= gpus);
      const nodes = this.below(4) === 0 ? [this.pick(fitting)] : fitting;
      const sites = nodes.length > 1 && this.below(5) === 0 ? 2 : 1;
      const seconds = 60 * (2 + this.below(minutes));
      const isTicketless = sites === 1 && this.below(10) === 0;
      for (let burst = this.pick([1, 1, 1, 5]); burst > 0; burst--) {
        const name = `0x${this.runs.length}` as const;
        const runsFor = this.below(2) === 0 ? Infinity : 60 + this.below(seconds);
        const ticket = isTicketless ? undefined : name;
        this.runs.push({
          name,
          member,
          gpus,
          seconds,
          ticket,
          arrivesAt,
          nodes,
          sites,
          runsFor,
          sleepsUntil: 0,
        });
      }
    }
  }

  below(limit: number): number {
    this.#state = (this.#state + 0x6d2b79f5) | 0;
    const mixed = Math.imul(this.#state ^ (this.#state >>> 15), this.#state | 1);
    return ((mixed ^ (mixed >>> 14)) >>> 0) % limit;
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)] as Item;
  }

  async tick(): Promise<void> {
    this.now += TICK_SECONDS;
    for (const node of this.nodes) this.#advance(node);
    const due = this.runs.filter((run) => run.startedAt === undefined && run.arrivesAt <= this.now);
    // Whoever asks first must not gain anything by it.
    while (due.length > 0) await this.#act(due.splice(this.below(due.length), 1)[0] as Run);
    await setImmediate();
    for (const node of this.nodes) this.#check(node);
  }

  #advance(node: Station): void {
    node.now = this.now;
    for (const { name, job, endsAt } of node.running) {
      const { startedAt = 0, runsFor } = job as Run;
      if (this.now >= Math.min(endsAt, startedAt + runsFor)) {
        node.leases.delete(name);
        node.endedAt.set(job.member, this.now);
      } else if (endsAt - this.now <= 2 * TICK_SECONDS && this.below(5) === 0) {
        if (!node.extend(name, 600)) this.events.add("extension refused");
        else
          for (const id of node.promises.keys())
            if (!node.backfilled.get(name)?.includes(id)) node.promises.delete(id); // its turn came before that run's
      }
    }
    if (this.below(200) > 0) return;
    node.restart();
    node.promises.clear(); // silent clients count as present for a minute
    this.events.add("restart");
  }

  async #act(run: Run): Promise<void> {
    if (run.preparing) return this.#prepare(run, run.preparing);
    if (this.below(150) === 0) run.sleepsUntil = this.now + this.below(900);
    if (this.now < run.sleepsUntil) {
      for (const node of run.nodes) for (const map of [node.promises, node.unused]) map.delete(run.name);
      return;
    }
    run.client?.poll(this.now);
    if (run.client?.hasNews === false) return;
    if (!run.ticket && this.below(3) > 0) return; // without a ticket, a client asks once a minute
    const request = {
      ticket: run.ticket,
      consumer: run.member,
      demand: need(run.gpus),
      seconds: run.seconds,
    };
    // Without tickets, `planLeaseAdmission` keeps an account's orders from competing with each other.
    const hasOwnRival = ({ leases }: Station): boolean =>
      !run.ticket &&
      [...leases.values()].some(
        ({ job, state }) => state !== "running" && !job.ticket && job.member === run.member,
      );
    const offers = run.nodes.filter(
      (node) => !hasOwnRival(node) && node.tickets.placeOf(node.facts(), request).isTurn,
    );
    if (run.ticket) run.client ??= new QueueTicket(this.#linksOf(run), run.ticket, run.arrivesAt);
    if (offers.length < run.sites) return this.#join(run);
    run.preparing = { at: offers.slice(0, run.sites), ticks: PREPARATION_TICKS };
    for (const node of run.preparing.at) {
      run.client?.choose({ node: node.address, hasQueue: true });
      this.#noteTurn(node, run);
      assert.ok(node.prepare(run), `${run.name} got an offer that it could not prepare`);
    }
    await setImmediate();
  }

  #noteTurn(node: Station, { name, ticket }: Run): void {
    const places = node.places(true);
    if (ticket && !node.arrivals.includes(name)) node.arrivals.push(name);
    const at = places.findIndex((place) => place.ticket.id === name);
    const blocked = (place: TicketPlace) => isWaiting(place) && place.bookedAt !== this.now;
    const passed = places.slice(0, at < 0 ? undefined : at).filter(blocked);
    if (passed.length > 0) {
      node.backfilled.set(
        name,
        passed.map(({ ticket }) => ticket.id),
      );
      this.events.add("backfill");
    }
    if (places.slice(0, at).some(({ contender }) => contender.isSilent))
      this.events.add("silent client skipped");
    if (this.now > (places[at]?.ticket.overtakenAt ?? Infinity) + 4 * 3_600) this.events.add("aged");
    if (node.promises.has(name)) this.events.add("reservation kept");
    for (const id of ticket ? node.arrivals.slice(0, node.arrivals.indexOf(name)) : [])
      if (!node.overtakenAt.has(id)) node.overtakenAt.set(id, this.now);
  }

  async #prepare(run: Run, preparing: NonNullable<Run["preparing"]>): Promise<void> {
    const lost = preparing.at.filter((node) => !node.prepare(run));
    if (lost.length > 0) {
      const hasPassed = preparing.at.some((node) => node.backfilled.has(run.name));
      assert.ok(hasPassed || lost.some((node) => node.backfilled.size > 0), `${run.name} lost its turn`);
      for (const node of preparing.at) node.leases.delete(run.name);
      run.preparing = undefined;
      return this.#join(run);
    }
    if (--preparing.ticks > 0) return;
    for (const node of preparing.at) assert.ok(node.start(run), `the order of ${run.name} failed`);
    run.startedAt = this.now;
    await run.client?.leave();
    if (run.sites > 1) this.events.add("group started");
    if (!run.ticket) this.events.add("served without a ticket");
  }

  async #join({ client, nodes, sites }: Run): Promise<void> {
    const request = {} as RequestOf<"offer">;
    await client?.join(
      nodes.map(({ address }) => ({ node: address, request, turnsNeeded: sites })),
      this.now,
    );
  }

  #linksOf(run: Run): never {
    const ask = async (address: Address, kind: string, request: RequestOf<"wait"> & RequestOf<"leave">) => {
      const node = this.nodes.find((one) => one.address === address) as Station;
      if (kind === "leave") return node.tickets.leave(run.member, request.ticket, request.keepsPlace);
      if (!node.arrivals.includes(run.name)) node.arrivals.push(run.name);
      node.wait(run, request.group, request.notBefore);
      return node.places().find(({ ticket }) => ticket.id === run.name);
    };
    return { ask } as never;
  }

  #check(node: Station): void {
    assert.ok(node.running.reduce((sum, { job }) => sum + job.gpus, 0) <= node.gpus, "GPUs are sold twice");
    const state = [node.tickets.revision, ...node.running.map(({ endsAt }) => endsAt)].join();
    if (state === node.checked && this.below(5) > 0) return;
    node.checked = state;
    node.places(true); // notes the reservations
    const places = node.places(true);
    checkOrder(node, places, node);
    checkSchedule(node, places);
    const waiting = places.filter(isWaiting);
    const isAwake = (id: Hex) => this.runs.some((run) => run.name === id && run.sleepsUntil <= this.now);
    const [front] = waiting;
    for (const id of node.promises.keys()) if (id !== front?.ticket.id) node.promises.delete(id);
    if (front?.ticket.holdsSince !== undefined && !front.ticket.group && isAwake(front.ticket.id)) {
      const promised = Math.min(node.promises.get(front.ticket.id) ?? Infinity, front.bookedAt ?? Infinity);
      node.promises.set(front.ticket.id, promised);
      assert.ok(
        (front.bookedAt ?? Infinity) <= promised + SLACK_SECONDS,
        `${front.ticket.id} lost its reservation`,
      );
    }
    for (const { ticket, bookedAt } of places) {
      const isUnused =
        bookedAt === this.now && isAwake(ticket.id) && waiting.some((one) => one.ticket === ticket);
      const since = (isUnused && node.unused.get(ticket.id)) || this.now;
      if (isUnused) node.unused.set(ticket.id, since);
      else node.unused.delete(ticket.id);
      assert.ok(this.now - since <= SLACK_SECONDS, `GPUs idle for ${ticket.id}, which does not use them`);
    }
  }
}

/** Plays one history until every run has started, and returns what occurred in it. */
export async function play(seed: number): Promise<ReadonlySet<QueueEvent>> {
  const lab = new Lab(seed);
  try {
    for (let ticks = 0; lab.runs.some(({ startedAt }) => startedAt === undefined); ticks++) {
      assert.ok(ticks < MAX_TICKS, "a run never starts");
      await lab.tick();
    }
    for (const node of lab.nodes) assert.deepEqual(node.places(true), [], "tickets are left behind");
  } catch (cause) {
    throw new Error(`Seed ${seed} fails at ${lab.now}. SEEDS=${seed} repeats it.`, { cause });
  }
  return lab.events;
}

/** Plays the seeds that `SEEDS` names, such as `7` or `1-500`, or else those of `range`. Returns what occurred in them. */
export async function playSeeds(range: string): Promise<QueueEvent[]> {
  const [first = 1, last = first] = (process.env.SEEDS ?? range).split("-").map(Number);
  const events = new Set<QueueEvent>();
  for (let seed = first; seed <= last; seed++) for (const event of await play(seed)) events.add(event);
  return [...events].sort();
}
