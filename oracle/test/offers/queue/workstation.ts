/** One machine with the daemon's own `Tickets`. Only its leases and its cluster are modelled. */

import type { Address, Hex } from "viem";
import type { ResourceDemand } from "../../../src/offers/plan/demand.ts";
import { type QueueFacts, type QueueLease, Tickets } from "../../../src/offers/queue/tickets.ts";
import { fromJson, toJson } from "../../../src/storage/journal/json.ts";
import { aMachine, tiny } from "../../task-spec.ts";

const resources = tiny(1);
export const need = (gpus: number): ResourceDemand => ({ resources: { ...resources, gpus }, workers: 1 });

export interface Job {
  readonly name: string;
  readonly member: Address;
  readonly gpus: number;
  readonly seconds: number;
  /** Unset if the client does not queue. */
  readonly ticket?: Hex | undefined;
}

export interface Lease extends QueueLease {
  readonly job: Job;
  state: QueueLease["state"];
  endsAt: number;
}

export class Workstation {
  readonly gpus: number;
  readonly leases = new Map<string, Lease>();
  tickets: Tickets;
  now = 1_000_000;
  /** GPUs that no lease explains, such as the owner's. */
  foreign = 0;
  elsewhere: () => ReadonlyMap<Address, number> = () => new Map();
  #stored = "[]";

  constructor(gpus: number) {
    this.gpus = gpus;
    this.tickets = this.restart();
  }

  restart(): Tickets {
    const save = (tickets: unknown): void => {
      this.#stored = toJson(tickets);
    };
    this.tickets = new Tickets(fromJson(this.#stored), save, this.now);
    return this.tickets;
  }

  get running(): Lease[] {
    return [...this.leases.values()].filter(({ state }) => state === "running");
  }

  facts(): QueueFacts {
    const running = this.running.sort((one, other) => one.endsAt - other.endsAt);
    const freeBeside = (leases: readonly Lease[]) => [
      { ...aMachine(), gpus: leases.reduce((left, { job }) => left - job.gpus, this.gpus - this.foreign) },
    ];
    return {
      free: freeBeside(running),
      owed: [],
      expiries: running.map(({ endsAt }, at) => ({
        at: endsAt,
        free: () => freeBeside(running.slice(at + 1)),
      })),
      leases: [...this.leases.values()],
      elsewhere: this.elsewhere(),
      now: this.now,
    };
  }

  wait(job: Job, group?: { id: Hex; since: number }, notBefore?: number): boolean {
    const { ticket: id = "0x", member, gpus, seconds } = job;
    const ticket = { id, consumer: member, member, demand: need(gpus), seconds, duration: seconds, group };
    return this.tickets.renew(ticket, this.now, notBefore);
  }

  /** Answers `prepare`. A lease that is refused is dropped. */
  prepare(job: Job): Lease | undefined {
    const { name, member, gpus, seconds, ticket } = job;
    const wanted = { consumer: member, member, demand: need(gpus), seconds };
    if (!this.tickets.admit(this.facts(), { ...wanted, ticket, lease: name, duration: seconds }))
      return void this.leases.delete(name);
    const lease = this.leases.get(name) ?? { ...wanted, name, job, state: "preparing", endsAt: 0 };
    this.leases.set(name, lease);
    return lease;
  }

  /** Prepares and orders a job, if it is its turn. */
  start(job: Job): boolean {
    const lease = this.prepare(job);
    if (lease === undefined) return false;
    Object.assign(lease, { state: "running", endsAt: this.now + job.seconds });
    this.tickets.places(this.facts());
    return true;
  }

  extend(name: string, seconds: number): boolean {
    const lease = this.leases.get(name) as Lease;
    const more = { ...lease.demand, from: lease.endsAt, until: lease.endsAt + seconds };
    const isGranted = this.tickets.mayExtend(this.facts(), name, more);
    if (isGranted) lease.endsAt += seconds;
    return isGranted;
  }
}
