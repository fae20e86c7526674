/** A lease's bill as arithmetic that anybody can repeat. The cost follows from contract state alone. */

import { MIN_SECONDS, worth } from "@dekuper/protocol";
import type { Address } from "viem";
import type { LeaseSummary } from "../runs.ts";
import type { Paged } from "./log-pages.ts";
import type { PublicTask } from "./state.ts";
import { firstFundedUntil, type Refund, type TaskStep } from "./timeline.ts";

/** Amounts are in token base units. `cost` is `price + rounding - unfunded`, and also `paid + unclaimed`. */
export interface Bill {
  /** The lease's position in the task. */
  readonly lease: number;
  readonly node: Address;
  /** The Unix time at which billing began. */
  readonly orderedAt: number;
  /** The time from the order to the end of billing. For a running lease, it is what a stop would bill now. */
  readonly seconds: number;
  readonly ratePerHour: bigint;
  /** `seconds * ratePerHour / 3600`, rounded down. */
  readonly price: bigint;
  /** 0 or 1. The contract rounds at the start and at the end of the time, so that a lease's payments add up exactly. */
  readonly rounding: bigint;
  /** The price of the time in which no money was locked, because the node claimed late. It is never billed. */
  readonly unfunded: bigint;
  readonly cost: bigint;
  readonly paid: bigint;
  readonly unclaimed: bigint;
  /** Money that is locked for time that has not passed yet. */
  readonly lockedAhead: bigint;
  readonly feeBps: number;
  /** The market's part of `paid`. Each payment's fee is rounded down, so without all payments this is an upper bound. */
  readonly fee: bigint;
  readonly isFeeExact: boolean;
  /** Undefined if it depends on logs that have not been read. */
  readonly refund: Refund | undefined;
}

const sum = (amounts: readonly bigint[]): bigint => amounts.reduce((total, amount) => total + amount, 0n);

/** Returns the bill of each of a task's leases. The task's `timeline` makes fee and refund exact. */
export function billsOf(task: PublicTask, feeBps: number, timeline?: Paged<readonly TaskStep[]>): Bill[] {
  return task.leases.map((lease) => {
    const steps = timeline?.value.filter((step) => step.lease === lease.index) ?? [];
    const payments = steps.filter((step) => step.kind === "paid");
    const hasAllPayments = sum(payments.map(({ amount }) => amount)) === lease.paid;
    const maxFee = (lease.paid * BigInt(feeBps)) / 10_000n;
    return {
      lease: lease.index,
      node: lease.node,
      ...leaseCostOf(task, lease),
      feeBps,
      fee: hasAllPayments ? sum(payments.map(({ fee }) => fee)) : maxFee,
      isFeeExact: hasAllPayments || maxFee === 0n,
      refund: refundOf(
        task,
        lease,
        hasAllPayments && timeline?.coverage.extent === "complete" ? steps : undefined,
      ),
    };
  });
}

/** Returns what a task has cost so far, including what its nodes have yet to claim, in token base units. */
export function taskCostOf(task: PublicTask): bigint {
  return sum(task.leases.map((lease) => leaseCostOf(task, lease).cost));
}

function leaseCostOf(
  { orderedAt, readAt }: PublicTask,
  { ratePerHour, paid, endedAt, locked = 0n, fundedUntil = endedAt ?? readAt }: LeaseSummary,
): Omit<Bill, "lease" | "node" | "feeBps" | "fee" | "isFeeExact" | "refund"> {
  const until = Math.min(endedAt ?? Math.max(readAt, orderedAt + MIN_SECONDS), fundedUntil);
  const seconds = until - orderedAt;
  const price = (BigInt(seconds) * ratePerHour) / 3600n;
  const whole = worth(ratePerHour, orderedAt, until);
  const lockedAhead = endedAt === undefined ? worth(ratePerHour, until, fundedUntil) : 0n;
  const unclaimed = locked - lockedAhead;
  const cost = paid + unclaimed;
  return {
    orderedAt,
    seconds,
    ratePerHour,
    price,
    rounding: whole - price,
    unfunded: whole - cost,
    cost,
    paid,
    unclaimed,
    lockedAhead,
  };
}

function refundOf(
  task: PublicTask,
  lease: LeaseSummary,
  steps: readonly TaskStep[] | undefined,
): Refund | undefined {
  if (task.order.duration <= task.order.prepaid && lease.extendedSeconds === undefined) {
    // The order has locked all that this lease could ever cost.
    const prepaid = worth(lease.ratePerHour, task.orderedAt, firstFundedUntil(task));
    return { amount: prepaid - lease.paid - (lease.locked ?? 0n), isExact: true };
  }
  const refunds = steps?.flatMap((step) => ("refund" in step ? step.refund : []));
  return (
    refunds && {
      amount: sum(refunds.map(({ amount }) => amount)),
      isExact: refunds.every(({ isExact }) => isExact),
    }
  );
}
