import { PREPARED_SECONDS, toleratedAbsenceSeconds } from "@dekuper/protocol";
import { hasCapacityForAll, type ResourceDemand } from "./demand.ts";
import type { OfferContext } from "./quote.ts";

/** How long a lease is remembered after its last quote expires, in case a chain reorganization brings back its order. */
const EXPIRED_QUOTE_RETENTION_SECONDS = 600;

/** Pods that have waited this long for an order yield to newer ones, so that a consumer cannot block a machine without paying. */
const UNPAID_POD_PRIORITY_SECONDS = 1_800;

/** A lease that has been prepared but not yet ordered. Times are in Unix seconds. */
export interface WaitingLease extends ResourceDemand {
  /** When the client first asked the node to prepare the lease. */
  readonly preparedAt: number;
  /** When the client last asked about the lease. */
  readonly askedAt: number;
  /** How long the client has waited for the lease to get ready, in seconds. Default: 0. */
  readonly preparingSeconds?: number | undefined;
  /** When the lease's latest quote expires, or 0 if it has none. */
  readonly quotedUntil: number;
  readonly hasPods: boolean;
  /** True if the image is private, and so can be pulled only after the order. */
  readonly isPrivate?: boolean | undefined;
}

/**
 * What to do with a lease that is waiting for its order.
 * - `hold`: keep its pods, and create them if they are missing
 * - `yield`: leave the capacity to other leases; it gets pods once it is ordered
 * - `drop`: delete its pods, because its client has stopped polling
 * - `forget`: delete the lease, because it can no longer be ordered
 */
export type WaitingLeaseAction = "hold" | "yield" | "drop" | "forget";

/** Tells whether a lease's client is still polling, or may yet return from a brief absence. */
export function isAwaited(
  { askedAt, preparingSeconds = 0 }: Pick<WaitingLease, "askedAt" | "preparingSeconds">,
  now: number,
): boolean {
  return now <= askedAt + Math.max(PREPARED_SECONDS, toleratedAbsenceSeconds(preparingSeconds));
}

/**
 * Decides which leases get pods while they wait for an order. Ordered leases take precedence. Next come waiting leases
 * that already have pods, then the oldest, then those that have waited for half an hour, and last those whose client is
 * absent. `isStuck` means that an ordered lease's pods cannot be scheduled.
 */
export function planWaitingLeases<Lease extends WaitingLease>(
  leases: readonly Lease[],
  node: Pick<OfferContext, "free" | "owed"> & { readonly isStuck: boolean },
  now: number,
): ReadonlyMap<Lease, WaitingLeaseAction> {
  const fates = new Map<Lease, WaitingLeaseAction>();
  const held: ResourceDemand[] = [...node.owed];
  const rank = ({ preparedAt, askedAt, quotedUntil, hasPods }: Lease): number => {
    if (now > Math.max(askedAt + PREPARED_SECONDS, quotedUntil)) return -1;
    return now > preparedAt + UNPAID_POD_PRIORITY_SECONDS ? 0 : hasPods ? 2 : 1;
  };
  for (const lease of leases.toSorted((one, other) => rank(other) - rank(one))) {
    const { quotedUntil } = lease;
    if (!isAwaited(lease, now) && now > quotedUntil) {
      const isPast = quotedUntil === 0 || now > quotedUntil + EXPIRED_QUOTE_RETENTION_SECONDS;
      fates.set(lease, isPast ? "forget" : "drop");
    } else if (lease.isPrivate !== true && !node.isStuck && hasCapacityForAll(node.free, [...held, lease])) {
      held.push(lease);
      fates.set(lease, "hold");
    } else fates.set(lease, "yield");
  }
  return fates;
}
