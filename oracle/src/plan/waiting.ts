import { PREPARED_SECONDS } from "@dekuper/protocol";
import type { SellingFacts } from "./quote.ts";
import { holdsAll, type Need } from "./room.ts";

/** How long a lease is remembered after its last quote: a reorg may bring back its order, seconds. */
const REMEMBERED_SECONDS = 600;

/** Time after which waiting pods make room for newer ones, in seconds, so that a consumer cannot block a machine without paying. */
const TURN_SECONDS = 1_800;

/** A lease that was prepared, and for which the node is not hired yet. Times in Unix seconds. */
export interface WaitingLease extends Need {
  /** When its client first asked for it. */
  readonly preparedAt: number;
  /** When its client last asked for it. */
  readonly askedAt: number;
  /** When its last quote ends; 0 if it has none. */
  readonly quotedUntil: number;
  readonly hasPods: boolean;
  /** Its image can only be pulled after the hire. */
  readonly isPrivate?: boolean | undefined;
}

/**
 * What becomes of a waiting lease.
 * - `hold`: its pods may be there, and are made if they are missing
 * - `yield`: its pods make way for others, or are not made; it gets them when the node is hired
 * - `drop`: its client is silent, so its pods go
 * - `forget`: nothing can come of it any more
 */
export type Fate = "hold" | "yield" | "drop" | "forget";

/**
 * Decides which waiting leases have pods. Hired leases take precedence. Among waiting ones, those with pods go first,
 * then the oldest; those that have waited for half an hour go last. `isStuck`: a hired lease's pods find no machine.
 */
export function planWaiting<Lease extends WaitingLease>(
  leases: readonly Lease[],
  node: Pick<SellingFacts, "free" | "owed"> & { readonly isStuck: boolean },
  now: number,
): ReadonlyMap<Lease, Fate> {
  const fates = new Map<Lease, Fate>();
  const held: Need[] = [...node.owed];
  const rank = ({ preparedAt, hasPods }: Lease) => (now > preparedAt + TURN_SECONDS ? 0 : hasPods ? 2 : 1);
  for (const lease of leases.toSorted((one, other) => rank(other) - rank(one))) {
    const { askedAt, quotedUntil } = lease;
    if (now > Math.max(askedAt + PREPARED_SECONDS, quotedUntil)) {
      const isPast = quotedUntil === 0 || now > quotedUntil + REMEMBERED_SECONDS;
      fates.set(lease, isPast ? "forget" : "drop");
    } else if (lease.isPrivate !== true && !node.isStuck && holdsAll(node.free, [...held, lease])) {
      held.push(lease);
      fates.set(lease, "hold");
    } else fates.set(lease, "yield");
  }
  return fates;
}
