/**
 * What a move costs. Normally both leases are prepaid for a moment, so that the run can stay where it is if the new provider
 * fails. The contract frees a lease's prepayment only when it ends, and nodes prepare no order that the free balance cannot
 * prepay. So if the balance covers only one lease, the old one has to end first.
 */

import { costOf, type LeaseRef, leaseSeconds, type TaskSpec } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Market } from "../../chain/market.ts";
import { budgetAfter } from "../../model/budget.ts";

/** The budget must cover both providers for this long after the new order, even if the run has no files. */
const MIN_OVERLAP_SECONDS = 300;
/** Estimates assume a gigabit link, because nobody knows the real speed in advance. */
const ASSUMED_BYTES_PER_SECOND = 100 * 2 ** 20;
/** The time allowed for ending a lease whose snapshot is complete. */
const STOP_SECONDS = 60;

/** Estimates for how long a move still pays the old provider, if so many bytes must be copied or loaded meanwhile. */
export const overlapSeconds = (bytes: number): number =>
  MIN_OVERLAP_SECONDS + Math.floor(bytes / ASSUMED_BYTES_PER_SECOND);

/**
 * Returns the Unix time at which the old lease must be told to end for the run to stay within its budget. `spare` is what
 * the budget has left if that lease is paid until `paidUntil`, and the new one in full.
 */
export function overlapDeadline(paidUntil: number, spare: bigint, oldRatePerHour: bigint): number {
  return paidUntil + budgetAfter(spare).secondsAt(oldRatePerHour) - STOP_SECONDS;
}

/** Returns the budget with which a small run can move at any time from one hourly price to another, in token base units. */
export function budgetForMove(
  spec: Pick<TaskSpec, "duration" | "keep" | "longGrace">,
  from: bigint,
  to: bigint,
): bigint {
  // The move costs most if the command spends all its time at the dearer provider.
  const command = costOf(from > to ? from : to, spec.duration);
  return command + costOf(to, leaseSeconds(spec) - spec.duration) + costOf(from, MIN_OVERLAP_SECONDS);
}

/** Tells whether the account can lock `prepayment` only once the old lease has ended, at the Unix time `paidUntil`. */
export async function needsOldPrepayment(
  market: Pick<Market, "funds" | "lease">,
  account: Address,
  old: LeaseRef & { readonly paidUntil: number },
  prepayment: bigint,
): Promise<boolean> {
  const [{ free }, lease] = await Promise.all([market.funds(account), market.lease(old.taskId, old.index)]);
  if (lease === undefined || free >= prepayment) return false;
  return free + costOf(lease.ratePerHour, Math.max(0, lease.fundedUntil - old.paidUntil)) >= prepayment;
}
