import { costOf, type Digest, MIN_SECONDS, type Order, worth } from "@dekuper/protocol";
import { type Address, type Hex, zeroHash } from "viem";
import type { NodeLeaseRef, RunRef } from "../model/run.ts";
import { type LeaseState, lockedForLease } from "./leases.ts";

/**
 * - `running`: the lease is being billed
 * - `stopped`: billing has ended, but the node has not delivered a result yet
 * - `completed`: the node has delivered a result
 * - `left`: the lease ended without a result
 */
export type RunState = "running" | "stopped" | "completed" | "left";

/** The on-chain view of one provider's share of a run. Amounts are in token base units, and times are Unix times. */
export interface LeaseSummary extends NodeLeaseRef {
  readonly state: RunState;
  readonly ratePerHour: bigint;
  /** When billing ended. Undefined while the lease is running. */
  readonly endedAt?: number | undefined;
  /** Paid to the node so far. */
  readonly paid: bigint;
  /** Digest of the signed result statement. */
  readonly result?: Digest | undefined;
  /** Digest of the newest checkpoint that another machine holds. */
  readonly checkpoint?: Digest | undefined;
  /** Time that extensions have added, in seconds. Missing if there were none. */
  readonly extendedSeconds?: number | undefined;
  /** The money locked for the node, which pays for the time up to `fundedUntil`. Both are unset once the lease is over. */
  readonly locked?: bigint | undefined;
  readonly fundedUntil?: number | undefined;
}

/** The on-chain view of a run, with all its providers. */
export interface RunSummary extends RunRef {
  readonly leases: readonly LeaseSummary[];
  readonly consumer: Address;
  /** The order's label holds the run's encrypted name. Read it with `runName`. */
  readonly order: Order;
  /** State of the least advanced lease. */
  readonly state: RunState;
  /** The combined price of all providers. */
  readonly ratePerHour: bigint;
  readonly orderedAt: number;
  /** When billing ended for the last lease. Undefined while any lease is running. */
  readonly endedAt?: number | undefined;
  /** Paid to all providers so far. */
  readonly paid: bigint;
}

/** Tells whether all of a run's leases are over. Its summary never changes after that. */
export const isOver = ({ state }: Pick<RunSummary, "state">): boolean =>
  state === "completed" || state === "left";

/** Combines a run's leases into its overall state, price, payments and end time. */
export function summarizeLeases(
  leases: readonly LeaseSummary[],
): Pick<RunSummary, "leases" | "state" | "ratePerHour" | "endedAt" | "paid"> {
  const states = ["running", "stopped", "left", "completed"] as const;
  const ends = leases.flatMap(({ endedAt }) => endedAt ?? []);
  return {
    leases,
    state: states.find((state) => leases.some((lease) => lease.state === state)) ?? "left",
    ratePerHour: leases.reduce((sum, { ratePerHour }) => sum + ratePerHour, 0n),
    paid: leases.reduce((sum, { paid }) => sum + paid, 0n),
    ...(ends.length === leases.length && { endedAt: Math.max(...ends) }),
  };
}

/** Returns the summary fields of a lease that is over. */
export function endedLeaseFields(
  endedAt: number,
  result: Digest,
): Pick<LeaseSummary, "state" | "endedAt" | "result"> {
  return result === zeroHash ? { state: "left", endedAt } : { state: "completed", endedAt, result };
}

/** Returns the summary fields of a lease that is still open. `now` is the chain's time. */
export function openLeaseFields(
  lease: Omit<LeaseState, "node" | "payee">,
  now: number,
): Pick<LeaseSummary, "state" | "endedAt" | "locked" | "fundedUntil"> {
  const money = { locked: lockedForLease(lease), fundedUntil: lease.fundedUntil };
  return lease.endsAt <= now
    ? { state: "stopped", endedAt: lease.endsAt, ...money }
    : { state: "running", ...money };
}

/** Returns the money that is locked for some runs, in token base units. */
export function lockedForRuns(runs: readonly RunSummary[]): bigint {
  return runs.flatMap(({ leases }) => leases).reduce((sum, { locked = 0n }) => sum + locked, 0n);
}

/** Returns the most that an order can cost: what its providers were paid plus what they may still claim, in token base units. */
export function maxOrderCostOf({ leases, orderedAt, order }: RunSummary): bigint {
  const costs = leases.map(({ state, paid, ratePerHour, endedAt, extendedSeconds = 0 }) => {
    const seconds = endedAt === undefined ? order.duration + extendedSeconds : endedAt - orderedAt;
    return state === "completed" || state === "left" ? paid : costOf(ratePerHour, seconds);
  });
  return costs.reduce((sum, cost) => sum + cost, 0n);
}

/** Returns what an order would cost in total if it were stopped at `now`, in token base units. */
export function costSoFarOf({ leases, orderedAt }: RunSummary, now: number): bigint {
  const costs = leases.map(({ state, ratePerHour, paid, locked = 0n, fundedUntil = now }) => {
    if (state !== "running") return paid + locked;
    const earned = worth(
      ratePerHour,
      orderedAt,
      Math.min(fundedUntil, Math.max(orderedAt + MIN_SECONDS, now)),
    );
    return earned > paid ? earned : paid;
  });
  return costs.reduce((sum, cost) => sum + cost, 0n);
}

/** Reads a run's orders, skipping any that were never mined. Those can exist because a run is saved before each order is sent. */
export async function readMinedOrders(
  market: { task(taskId: Hex): Promise<unknown>; run(taskId: Hex): Promise<RunSummary> },
  taskIds: readonly Hex[],
): Promise<RunSummary[]> {
  const read = [...new Set(taskIds)].map(async (id) =>
    (await market.task(id)) ? [await market.run(id)] : [],
  );
  return (await Promise.all(read)).flat();
}
