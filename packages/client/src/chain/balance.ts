/**
 * Predicts whether an account's balance will last until a run's time limit. An order locks only its prepaid time, and each
 * node locks more as its lease continues. All of an account's runs draw on the same balance, so the prediction has to
 * include the other running leases.
 */

import { costOf, formatCost, formatSeconds, type LeaseRef, type Token } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Market } from "./market.ts";

/** A running lease's future demand on the balance. Times are in seconds from now. */
export interface Commitment extends LeaseRef {
  /** Token base units per hour. */
  readonly ratePerHour: bigint;
  /** How long the money that is already locked will last. */
  readonly funded: number;
  /** Time left until the lease's time limit. */
  readonly duration: number;
  /** How far ahead the node keeps the lease funded. */
  readonly prepaid: number;
}

/** An account's free balance in token base units, and the leases that draw on it. */
export interface Commitments {
  readonly free: bigint;
  readonly leases: readonly Commitment[];
}

/** A run's price, `duration` and `prepaid` time. `funded` is unset if the run has not been ordered yet. */
export type FundingNeed = Pick<Commitment, "ratePerHour" | "duration" | "prepaid"> & {
  readonly funded?: number;
};

/** Describes a balance that will run out before a run reaches its time limit. */
export interface Shortfall {
  /** How long the balance can pay for the run, in seconds from now. */
  readonly lastsSeconds: number;
  /** The deposit needed for the run to reach its time limit, in token base units. */
  readonly missing: bigint;
  /** Hourly price of the account's other runs that draw on the balance, in token base units. */
  readonly othersPerHour: bigint;
}

/** Reads an account's free balance and its running leases. */
export async function readCommitments(
  market: Pick<Market, "funds" | "runs" | "lease" | "head">,
  account: Address,
): Promise<Commitments> {
  const [runs, head, { free }] = await Promise.all([
    market.runs(account),
    market.head(),
    market.funds(account),
  ]);
  const now = Number(head.timestamp);
  const read = runs.flatMap(({ leases, order: { prepaid } }) =>
    leases
      .filter(({ state }) => state === "running")
      .map(async ({ taskId, index, ratePerHour }): Promise<Commitment[]> => {
        const lease = await market.lease(taskId, index);
        if (lease === undefined) return [];
        const times = { funded: lease.fundedUntil - now, duration: lease.endsAt - now, prepaid };
        return [{ taskId, index, ratePerHour, ...times }];
      }),
  );
  return { free, leases: (await Promise.all(read)).flat() };
}

/** Returns how much more the leases will draw from the balance if they run to their time limits, in token base units. */
export function unfundedCostOf(leases: readonly Commitment[]): bigint {
  return leases.reduce((sum, lease) => sum + costOf(lease.ratePerHour, lease.duration - lease.funded), 0n);
}

/** Returns the commitments after some leases have been stopped, which frees what was locked for them. */
export function commitmentsAfterStopping(
  { free, leases }: Commitments,
  stopped: readonly LeaseRef[],
): Commitments {
  const freed = leases
    .filter((lease) => isAmong(lease, stopped))
    .reduce((sum, { ratePerHour, funded }) => sum + costOf(ratePerHour, Math.max(0, funded)), 0n);
  return { free: free + freed, leases: leases.filter((lease) => !isAmong(lease, stopped)) };
}

/**
 * Predicts whether the balance runs out before a run ends, assuming that all runs continue to their time limits. Returns
 * undefined if the balance is enough.
 *
 * @example
 * const shortfall = shortfallOf(await readCommitments(market, address), { ...task.order, ratePerHour });
 */
export function shortfallOf({ free, leases }: Commitments, run: FundingNeed): Shortfall | undefined {
  const { funded = 0, duration } = run;
  if (funded >= duration) return undefined;
  // An order locks its prepaid time at once, before any other lease draws again.
  const first = Math.min(run.prepaid, duration);
  const locked = costOf(run.ratePerHour, first);
  if (run.funded === undefined && locked <= free)
    return shortfallOf({ free: free - locked, leases }, { ...run, funded: first });
  /** The total that all leases have drawn once the run is funded up to `time`. Each lease has its own prepaid period. */
  const drawn = (time: number) =>
    [{ ...run, funded }, ...leases].reduce((sum, lease) => {
      const until = Math.min(lease.duration, time - run.prepaid + lease.prepaid);
      return sum + costOf(lease.ratePerHour, Math.max(0, until - lease.funded));
    }, 0n);
  const missing = drawn(duration) - free;
  if (missing <= 0n) return undefined;
  let [paid, unpaid] = [Math.max(0, funded), duration];
  while (unpaid - paid > 1) {
    const middle = Math.floor((paid + unpaid) / 2);
    if (drawn(middle) <= free) paid = middle;
    else unpaid = middle;
  }
  const drawing = leases.filter((lease) => lease.funded < lease.duration);
  const othersPerHour = drawing.reduce((sum, { ratePerHour }) => sum + ratePerHour, 0n);
  return { lastsSeconds: paid, missing, othersPerHour };
}

/** Like `shortfallOf`, for a run that has already been ordered. `own` lists its leases. */
export function shortfallOfRunning(
  { free, leases }: Commitments,
  own: readonly LeaseRef[],
): Shortfall | undefined {
  const mine = leases.filter((lease) => isAmong(lease, own));
  if (mine.length === 0) return undefined;
  return shortfallOf(
    { free, leases: leases.filter((lease) => !mine.includes(lease)) },
    {
      ratePerHour: mine.reduce((sum, { ratePerHour }) => sum + ratePerHour, 0n),
      funded: Math.min(...mine.map(({ funded }) => funded)),
      duration: Math.max(...mine.map(({ duration }) => duration)),
      prepaid: Math.max(...mine.map(({ prepaid }) => prepaid)),
    },
  );
}

/** Describes a shortfall and the deposit that would cover it. */
export function describeShortfall({ lastsSeconds, missing, othersPerHour }: Shortfall, token: Token): string {
  const others =
    othersPerHour === 0n ? "" : `, because your other runs cost ${formatCost(othersPerHour, token)} an hour`;
  const lasts = `it lasts for ${formatSeconds(lastsSeconds)}${others}`;
  return `Your balance ends before the run does: ${lasts}. Add ${formatCost(missing, token)} to reach the time limit.`;
}

const isAmong = (lease: LeaseRef, others: readonly LeaseRef[]): boolean =>
  others.some(({ taskId, index }) => taskId === lease.taskId && index === lease.index);
