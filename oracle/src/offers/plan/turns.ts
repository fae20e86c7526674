import type { TaskGroup } from "@dekuper/protocol";
import { hasCapacityForAll, type ResourceDemand } from "./demand.ts";
import type { OfferContext } from "./quote.ts";

/**
 * The most orders that a node prepares at once for one account, since each may download inputs and pull an image before
 * billing starts. The replicas of one group count as one order, because none is ordered until all are prepared.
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
  readonly group?: TaskGroup | undefined;
  /** The amount that the order will lock in escrow, in token base units. */
  readonly cost: bigint;
  /** When the client last asked about the lease, in Unix seconds. */
  readonly askedAt: number;
}

/**
 * Decides whether the node may prepare a lease alongside the account's other pending orders. The balance and the free
 * machines must suffice for all of them, so several orders can tie up no more than one large order could. Returns the
 * leases of inactive clients that must be dropped first, or `wait`.
 *
 * A replica that does not fit beside other replicas gets `refuse`. They keep their machines until their groups are prepared,
 * so waiting for them could deadlock, while another provider may have room.
 */
export function planLeaseAdmission<Other extends UnpaidLease>(
  lease: UnpaidLease,
  others: readonly Other[],
  { free, owed, balance }: Pick<OfferContext, "free" | "owed"> & { readonly balance: bigint },
): readonly Other[] | "wait" | "refuse" {
  const fitsBeside = (rest: readonly UnpaidLease[]) =>
    rest.length === 0 ||
    (isWithinOrderLimit(lease, rest) &&
      rest.reduce((sum, { cost }) => sum + cost, lease.cost) <= balance &&
      hasCapacityForAll(free, [...owed, ...rest, lease]));
  if (fitsBeside(others)) return [];
  const silent = others.filter(({ askedAt }) => askedAt + CLIENT_INACTIVE_SECONDS <= lease.askedAt);
  const active = others.filter((other) => !silent.includes(other));
  if (fitsBeside(active)) return silent;
  // An earlier order for the same seat has been given up, and will fall silent.
  const replicas = active.filter(({ group }) => group !== undefined && !isSameSeat(group, lease.group));
  return lease.group === undefined || fitsBeside(replicas) ? "wait" : "refuse";
}

const isSameSeat = (one: TaskGroup, other: TaskGroup | undefined): boolean =>
  one.id === other?.id && one.seat === other.seat;

function isWithinOrderLimit(lease: UnpaidLease, others: readonly UnpaidLease[]): boolean {
  const orderOf = ({ taskId, group }: UnpaidLease) => (group ? `group ${group.id}` : taskId);
  const replicas = others.filter((other) => orderOf(other) === orderOf(lease));
  return (
    new Set([lease, ...others].map(orderOf)).size <= MAX_PENDING_ORDERS_PER_ACCOUNT &&
    [lease, ...replicas].every(({ group }) => group === undefined || replicas.length < group.seats.length)
  );
}
