import { hasCapacityForAll, type ResourceDemand } from "./demand.ts";
import type { OfferContext } from "./quote.ts";

/**
 * The most orders that a node prepares at once for one account, since each may download inputs and pull an image before
 * billing starts.
 */
export const MAX_PENDING_ORDERS_PER_ACCOUNT = 4;
/**
 * An order whose client has not polled for this long can be displaced by another order of the same account. Clients poll
 * every second, but networks and nodes may be slow.
 */
export const CLIENT_INACTIVE_SECONDS = 15;

/** A lease that is being prepared but has not been ordered yet. */
export interface UnpaidLease extends ResourceDemand {
  readonly taskId: string;
  /** The amount that the order will lock in escrow, in token base units. */
  readonly cost: bigint;
  /** When the client last asked about the lease, in Unix seconds. */
  readonly askedAt: number;
}

/**
 * Decides whether the node may prepare a lease alongside the account's other pending orders. The balance and the free
 * machines must suffice for all of them, so several orders can tie up no more than one large order could. Returns the
 * leases of inactive clients that must be dropped first, or `wait`.
 */
export function planLeaseAdmission<Other extends UnpaidLease>(
  lease: UnpaidLease,
  others: readonly Other[],
  { free, owed, balance }: Pick<OfferContext, "free" | "owed"> & { readonly balance: bigint },
): readonly Other[] | "wait" {
  const fitsBeside = (rest: readonly UnpaidLease[]) =>
    rest.length === 0 ||
    (new Set(rest.map(({ taskId }) => taskId)).size < MAX_PENDING_ORDERS_PER_ACCOUNT &&
      rest.reduce((sum, { cost }) => sum + cost, lease.cost) <= balance &&
      hasCapacityForAll(free, [...owed, ...rest, lease]));
  if (fitsBeside(others)) return [];
  const silent = others.filter(({ askedAt }) => askedAt + CLIENT_INACTIVE_SECONDS <= lease.askedAt);
  return fitsBeside(others.filter((other) => !silent.includes(other))) ? silent : "wait";
}
