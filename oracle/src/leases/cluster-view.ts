import { isAbsent, isDekuperError, type LeaseRef } from "@dekuper/protocol";
import type { Clock } from "../base/clock.ts";
import { leaseName } from "../base/lease-name.ts";
import { isUnauthorized } from "../cluster/api/api-errors.ts";
import type { ClusterDriver, LeaseObservation } from "../cluster/driver.ts";
import type { ClusterFacts } from "./plan/facts.ts";

/** How often a small cluster is listed in full, in case change notifications were lost. */
export const MIN_RELIST_INTERVAL_MS = 5_000;
/** Larger clusters are listed less often. The cap lets the daemon notice a dead API server before it considers workers lost. */
const RELIST_INTERVAL_SCALING = { perWorkerMs: 200, mostMs: 20_000 };

/**
 * Holds the latest list of the leases in the cluster. The list is refreshed from the driver's cache after a change
 * notification or an action of the daemon, and from the API server at regular intervals.
 */
export class ClusterView {
  private readonly driver: Pick<ClusterDriver, "observe">;
  private readonly clock: Pick<Clock, "now">;
  private byLease: ReadonlyMap<string, LeaseObservation> | undefined;
  private listedAt = 0;
  private relistAt = 0;
  private isStale = true;
  /**
   * The sequence number of the latest list. `shownBy` has, for each lease, the first list that reflects the daemon's last
   * action.
   */
  private list = 0;
  private readonly shownBy = new Map<string, number>();
  /** When each lease was first missing from a list. `pendingSince` has the same for leases that lack some of their workers. */
  private readonly missingSince = new Map<string, number>();
  private readonly pendingSince = new Map<string, number>();

  /** True if the last list failed because the API server does not accept the token. */
  isTokenRefused = false;

  constructor(driver: Pick<ClusterDriver, "observe">, clock: Pick<Clock, "now">) {
    this.driver = driver;
    this.clock = clock;
  }

  /** Returns the newest list, or undefined while the API server does not answer. */
  get leases(): readonly LeaseObservation[] | undefined {
    return this.byLease && [...this.byLease.values()];
  }

  /** Marks the list as stale, so that the next `look` refreshes it. */
  changed(): void {
    this.isStale = true;
  }

  /** Records that the daemon has acted on a lease, so that older lists are ignored for that lease. */
  stepped(lease: LeaseRef): void {
    this.shownBy.set(leaseName(lease), this.list + 1);
    this.isStale = true;
  }

  async look(signal: AbortSignal): Promise<void> {
    const now = this.clock.now();
    const isCached = this.byLease !== undefined && now < this.relistAt;
    if (isCached && !this.isStale && now - this.listedAt < MIN_RELIST_INTERVAL_MS) return;
    this.isStale = false; // reset this before listing, so that changes during the list are seen next time
    this.list++;
    try {
      const leases = await this.driver.observe(signal, isCached);
      this.byLease = new Map(leases.map((lease) => [leaseName(lease), lease]));
      this.listedAt = now;
      if (!isCached) this.relistAt = now + relistIntervalMs(leases);
      this.count();
    } catch (error) {
      this.byLease = undefined;
      this.isTokenRefused = isUnauthorized(error);
      if (!isDekuperError(error)) throw error;
    }
  }

  find(lease: LeaseRef): LeaseObservation | undefined {
    return this.byLease?.get(leaseName(lease));
  }

  /** Returns a lease's cluster state for the planner. Durations are measured up to the latest list, not up to the present. */
  factsOf(ref: LeaseRef): ClusterFacts {
    const key = leaseName(ref);
    if (this.byLease === undefined || this.list < (this.shownBy.get(key) ?? 0)) return { isReachable: false };
    const lease = this.byLease.get(key);
    if (lease === undefined && !this.missingSince.has(key)) this.missingSince.set(key, this.listedAt);
    const since = (at: number | undefined) =>
      at === undefined ? 0 : Math.max(0, Math.floor((this.listedAt - at) / 1000));
    return {
      isReachable: true,
      lease,
      missingFor: since(this.missingSince.get(key)),
      pendingFor: since(this.pendingSince.get(key)),
      endedFor: since(lease?.end && lease.end.finishedAt * 1000),
    };
  }

  forget(lease: LeaseRef): void {
    for (const map of [this.shownBy, this.missingSince, this.pendingSince]) map.delete(leaseName(lease));
  }

  private count(): void {
    for (const [key, { stage, workers }] of this.byLease ?? []) {
      this.missingSince.delete(key);
      if (stage !== "pending" && !workers.some(isAbsent)) this.pendingSince.delete(key);
      else if (!this.pendingSince.has(key)) this.pendingSince.set(key, this.listedAt);
    }
    for (const key of this.pendingSince.keys()) if (!this.byLease?.has(key)) this.pendingSince.delete(key);
  }
}

function relistIntervalMs(leases: readonly LeaseObservation[]): number {
  const workers = leases.reduce((sum, lease) => sum + lease.workers.length, 0);
  return Math.min(
    RELIST_INTERVAL_SCALING.mostMs,
    Math.max(MIN_RELIST_INTERVAL_MS, workers * RELIST_INTERVAL_SCALING.perWorkerMs),
  );
}
