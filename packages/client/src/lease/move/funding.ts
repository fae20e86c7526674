/**
 * What a move costs. Normally both leases are prepaid for a moment, so that the run can stay where it is if the new provider
 * fails. The contract frees a lease's prepayment only when it ends, and nodes prepare no order that the free balance cannot
 * prepay. So if the balance covers only one lease, the old one has to end first.
 */
import { costOf, type LeaseRef, leaseSeconds, type TaskSpec } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Market } from "../../chain/market.ts";

/** The budget must cover both providers for this long after the new order. */
export const BILLING_OVERLAP_SECONDS = 300;

/** Returns the budget with which a run can move at any time from one hourly price to another, in token base units. */
export function budgetForMove(
  spec: Pick<TaskSpec, "duration" | "keep" | "longGrace">,
  from: bigint,
  to: bigint,
): bigint {
  // The move costs most if the command spends all its time at the dearer provider.
  const command = costOf(from > to ? from : to, spec.duration);
  return command + costOf(to, leaseSeconds(spec) - spec.duration) + costOf(from, BILLING_OVERLAP_SECONDS);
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
