import type { LeaseRef, Machine } from "@dekuper/protocol";
import { leaseName } from "../base/lease-name.ts";
import type { ClusterCapacity, ClusterDriver, LeaseObservation } from "../cluster/driver.ts";
import type { LeaseJournal, LeaseRecord } from "../storage/journal/leases.ts";
import type { ResourceDemand } from "./plan/demand.ts";
import type { LeaseExpiry } from "./plan/expected-capacity.ts";
import type { OfferContext } from "./plan/quote.ts";
import type { Booking } from "./plan/timeline.ts";

export interface CapacityDeps {
  readonly driver: Pick<ClusterDriver, "capacity">;
  readonly journal: Pick<LeaseJournal, "live">;
  /** Returns the leases last observed in the cluster, or undefined while the API server is unreachable. */
  readonly seen: () => readonly LeaseObservation[] | undefined;
  /** Returns the Unix time at which a lease ends at the latest, with its extensions. */
  readonly endOf?: (lease: LeaseRef) => number | undefined;
  /** Returns the node's own short-lived pods, whose resources count as free. */
  readonly probes?: () => readonly LeaseRef[];
  readonly clock: { now(): number };
}

/** The resources that a node can sell. */
export type SellableCapacity = Pick<OfferContext, "isolation" | "machines" | "free"> & {
  readonly owed: readonly Booking[];
  /** The names of the leases that were ordered when the cluster was read. */
  readonly ordered?: ReadonlySet<string>;
  readonly expiries?: readonly LeaseExpiry[];
  readonly freeOn?: ClusterCapacity["freeOn"];
  /** Returns the capacity that there would be if some leases were over. */
  readonly without?: (leases: readonly LeaseRef[]) => Pick<SellableCapacity, "free" | "expiries">;
};

/** How long to cache the cluster's capacity, in milliseconds. */
const CAPACITY_CACHE_TTL_MS = 3_000;

/** Tracks the cluster's total resources, and how much of them active leases leave free. */
export class Capacity {
  /** Whether the last read of the cluster found simulated GPUs. Undefined before the first read. */
  hasSimulatedGpus: boolean | undefined;
  private readonly deps: CapacityDeps;
  private newest:
    | { readonly at: number; readonly waiting: string; readonly look: Promise<ClusterCapacity> }
    | undefined;
  private free: readonly Machine[] = [];

  constructor(deps: CapacityDeps) {
    this.deps = deps;
  }

  /** Returns the load to report in heartbeats, based on the last read of the cluster. */
  load(): { readonly freeGpus: number; readonly leases: number } {
    const hired = this.deps.journal.live().filter(isLeaseOrdered);
    const owedGpus = this.owed(hired).reduce((sum, need) => sum + need.resources.gpus * need.workers, 0);
    const freeGpus = this.free.reduce((sum, { gpus, count }) => sum + gpus * count, 0);
    return { freeGpus: Math.max(0, freeGpus - owedGpus), leases: hired.length };
  }

  /** Reads the cluster's capacity, or returns a cached value younger than `maxAgeMs`. Throws `CLUSTER_UNREACHABLE`. */
  async read(signal: AbortSignal, maxAgeMs = CAPACITY_CACHE_TTL_MS): Promise<SellableCapacity> {
    const live = this.deps.journal.live();
    const ordered = live.filter(isLeaseOrdered);
    const owed = ordered.flatMap((lease) => {
      const until = this.deps.endOf?.(lease);
      return this.owed([lease]).map((demand) => ({ ...demand, ...(until !== undefined && { until }) }));
    });
    const {
      isolation,
      machines,
      free,
      hasSimulatedGpus = false,
      freeWithout,
      freeOn,
    } = await this.look(
      [...live.filter((lease) => !isLeaseOrdered(lease)), ...(this.deps.probes?.() ?? [])],
      owed,
      signal,
      maxAgeMs,
    );
    this.free = free;
    this.hasSimulatedGpus = hasSimulatedGpus;
    return {
      isolation,
      machines,
      free,
      owed,
      ...(freeOn && { freeOn }),
      ordered: new Set(ordered.map(leaseName)),
      expiries: this.expiries(ordered, freeWithout),
      ...(freeWithout && {
        without: (gone) => ({
          free: freeWithout(gone),
          expiries: this.expiries(ordered, (ended) => freeWithout([...gone, ...ended])),
        }),
      }),
    };
  }

  private expiries(
    ordered: readonly LeaseRecord[],
    freeWithout: ClusterCapacity["freeWithout"],
  ): LeaseExpiry[] {
    if (freeWithout === undefined) return [];
    const ends = ordered
      .flatMap(({ taskId, index, result, left, keepsUntil }) => {
        const isOver = (result ?? left) !== undefined; // its pods are about to go, unless they are kept
        const at = isOver
          ? (keepsUntil ?? Math.floor(this.deps.clock.now() / 1000))
          : this.deps.endOf?.({ taskId, index });
        return at === undefined ? [] : { taskId, index, at };
      })
      .sort((one, other) => one.at - other.at);
    return ends.map(({ at }, position) => ({ at, free: () => freeWithout(ends.slice(0, position + 1)) }));
  }

  private look(
    waiting: readonly LeaseRef[],
    owed: readonly ResourceDemand[],
    signal: AbortSignal,
    maxAgeMs: number,
  ): Promise<ClusterCapacity> {
    const { driver, clock } = this.deps;
    // Workers that are no longer owed have pods, which an earlier reading lacks.
    const name = [...waiting.map(leaseName), ...owed.map(({ workers }) => workers)].join();
    const at = clock.now();
    if (this.newest?.waiting === name && at - this.newest.at < maxAgeMs) return this.newest.look;
    const asked = { at, waiting: name, look: driver.capacity(signal, waiting) };
    this.newest = asked;
    asked.look.catch(() => {
      if (this.newest === asked) this.newest = undefined;
    });
    return asked.look;
  }

  /** Returns the resources promised to workers of active leases that have not been scheduled yet. */
  private owed(hired: readonly LeaseRecord[]): ResourceDemand[] {
    const seen = new Map(this.deps.seen()?.map((lease) => [leaseName(lease), lease]));
    return hired.flatMap(({ taskId, index, steps, result, left, envelope, pools }) => {
      if (steps.has("torn_down") || result !== undefined || left !== undefined) return [];
      const lease = seen.get(leaseName({ taskId, index }));
      const { resources } = envelope;
      const isRemade = !steps.has("started") && (lease?.terminating === true || lease?.stage === "gone");
      if (lease === undefined || isRemade) return [{ resources, workers: envelope.workers, pools }];
      if (lease.reason !== "Unschedulable") {
        // A contender's pods could take the room before the scheduler has looked at these.
        const isNew = !steps.has("started") && lease.stage === "pending";
        const assigned = lease.workers.filter(({ state, machine }) => state !== "pending" || machine);
        const workers = isNew ? envelope.workers - assigned.length : 0;
        return workers > 0 ? [{ resources, workers, pools }] : [];
      }
      const placed = lease.workers.filter(({ state }) => state !== "pending" && state !== "lost");
      return [{ resources, workers: envelope.workers - placed.length, pools }];
    });
  }
}

const isLeaseOrdered = ({ steps }: LeaseRecord) => steps.has("hired");
