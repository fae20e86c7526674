import { roomFor } from "@dekuper/protocol";
import { type ClusterMachine, machinePoolOf } from "../../cluster/pools.ts";
import { hasCapacityForAll, type ResourceDemand, subtractResources } from "./demand.ts";
import type { LeaseExpiry } from "./expected-capacity.ts";

/** Resources that are promised from one Unix time until another. By default, that is from now on and without an end. */
export interface Booking extends ResourceDemand {
  readonly from?: number | undefined;
  readonly until?: number | undefined;
}

/** A run that needs resources for some seconds. */
export interface TimedDemand {
  readonly demand: ResourceDemand;
  readonly seconds: number;
}

/** What is free now, and what will be. */
export interface CapacityOverTime {
  readonly free: readonly ClusterMachine[];
  readonly owed: readonly Booking[];
  /** In chronological order. */
  readonly expiries?: readonly LeaseExpiry[] | undefined;
}

/** A node's future if every run uses its whole time limit. Times are Unix times. */
export class Timeline {
  private readonly now: number;
  private readonly free: readonly ClusterMachine[];
  private readonly expiries: {
    readonly at: number;
    readonly read: LeaseExpiry["free"];
    free?: Timeline["free"];
  }[];
  private readonly bookings: (ResourceDemand & { readonly from: number; readonly until: number })[] = [];

  constructor({ free, owed, expiries = [] }: CapacityOverTime, now: number) {
    this.now = now;
    this.free = free;
    // A lease that is overdue frees its machines at any moment, but has not yet.
    this.expiries = expiries.map(({ at, free: read }) => ({ at: Math.max(at, now + 1), read }));
    for (const booking of owed) this.book(booking);
  }

  book({ from = this.now, until = Infinity, ...demand }: Booking): void {
    this.bookings.push({ ...demand, from, until: Math.max(until, this.now + 1) });
  }

  /** Returns the first time from `from` on at which a run fits for `seconds` beside all bookings. */
  earliest(demand: ResourceDemand, seconds: number, from: number = this.now): number | undefined {
    return this.earliestForAll([{ demand, seconds }], from);
  }

  /** Like `earliest`, for runs that start together. */
  earliestForAll(runs: readonly TimedDemand[], from: number): number | undefined {
    const releases = [...this.expiries.map(({ at }) => at), ...this.bookings.map(({ until }) => until)];
    const times = new Set([from, ...releases.filter((at) => at > from && at < Infinity)]);
    return [...times].sort((one, other) => one - other).find((at) => this.fitsAll(runs, at));
  }

  fitsAll(runs: readonly TimedDemand[], from: number): boolean {
    const { length } = this.bookings;
    const fits = runs.every(({ demand, seconds }) => {
      if (!this.fits(demand, seconds, from)) return false;
      this.book({ ...demand, from, until: from + seconds });
      return true;
    });
    this.bookings.length = length;
    return fits;
  }

  fits(demand: ResourceDemand, seconds: number, from: number = this.now): boolean {
    if (!hasCapacityForAll(this.freeAt(from), [...this.bookedAt(from), demand])) return false;
    // Room shrinks only where a booking begins.
    return this.bookings.every(
      ({ from: at }) =>
        at <= from ||
        at >= from + seconds ||
        (hasCapacityForAll(this.freeAt(at), [...this.bookedAt(at), demand]) &&
          (from > this.now || this.isHarmlessAnywhere(demand, at))),
    );
  }

  /** Tells whether any GPU that a run could use is free now, beside the runs that are about to start. */
  hasIdleGpuFor({ resources, pools }: ResourceDemand): boolean {
    const { interconnect: _, ...single } = { ...resources, gpus: 1, vCpus: 1, memoryMiB: 1, storageMiB: 1 };
    const one = { resources: single, workers: 1, pools };
    return resources.gpus > 0 && hasCapacityForAll(this.free, [...this.bookedAt(this.now), one]);
  }

  /** Kubernetes chooses the machine of a run that starts now, so the bookings at `at` must survive each of its choices. */
  private isHarmlessAnywhere({ resources, workers, pools }: ResourceDemand, at: number): boolean {
    const [present, future] = [singly(this.free), singly(this.freeAt(at))];
    if (present.length < 2 || present.length !== future.length) return true;
    const most = present.map((machine) =>
      pools?.includes(machinePoolOf(machine)) === false ? 0 : Math.min(workers, roomFor(resources, machine)),
    );
    const usable = most.flatMap((count, index) => (count > 0 ? index : []));
    return (workers === 1 ? usable.map((index) => [index]) : [usable]).every((chosen) => {
      const left = singly(future);
      for (const [index, machine] of left.entries())
        if (chosen.includes(index)) subtractResources(machine, resources, most[index] ?? 0);
      return hasCapacityForAll(left, this.bookedAt(at));
    });
  }

  private freeAt(time: number): readonly ClusterMachine[] {
    const expiry = this.expiries.findLast(({ at }) => at <= time);
    if (expiry === undefined) return this.free;
    expiry.free ??= expiry.read();
    return expiry.free;
  }

  private bookedAt(time: number): ResourceDemand[] {
    return this.bookings.filter(({ from, until }) => from <= time && time < until);
  }
}

const singly = (machines: readonly ClusterMachine[]): ClusterMachine[] =>
  machines.flatMap((machine) => Array.from({ length: machine.count }, () => ({ ...machine, count: 1 })));
