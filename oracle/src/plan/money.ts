/**
 * Decides when the node claims payment, and what it does when a consumer's money runs low. A lease is prepaid for a
 * limited time, and each claim both collects what the node has earned and prepays the next period. If the consumer's
 * balance cannot cover that, the node stops the run early enough to deliver the result within the paid time.
 */

import { type Envelope, type Order, savingSeconds } from "@dekuper/protocol";
import type { HiredLease } from "../chain/leases.ts";
import type { LeaseFacts, Seconds } from "./facts.ts";

/** The longest time between two claims of a lease's payment. */
const MOST_UNCLAIMED = 3_600;
/** The node issues a low-funds warning when less than this much prepaid time remains. */
const WARN_BELOW = 1_800;
/** The node delivers the result and ends the lease when less than this much prepaid time remains. */
const LEAVE_BELOW = 600;

type Funds = Pick<HiredLease, "paidUntil" | "fundedUntil" | "endsAt">;
type Terms = {
  readonly order: Pick<Order, "prepaid" | "duration">;
  readonly envelope: Pick<Envelope, "longGrace">;
};

/**
 * When to claim payment, warn of low funds and end the lease. The last two are undefined if the lease is funded to its
 * planned end.
 */
export interface Money {
  readonly claimAt: Seconds;
  /** When to warn that the consumer should add funds. */
  readonly warnAt: Seconds | undefined;
  /** When to deliver the result and end the lease for lack of funds. */
  readonly leaveAt: Seconds | undefined;
}

/**
 * Returns when to claim, to warn and to end the lease. Leases with little prepaid time, such as those of
 * tests, have shorter limits.
 */
export function moneyOf({ paidUntil, fundedUntil, endsAt }: Funds, { order, envelope }: Terms): Money {
  if (fundedUntil >= endsAt)
    return { claimAt: paidUntil + MOST_UNCLAIMED, warnAt: undefined, leaveAt: undefined };
  const ahead = Math.min(order.prepaid, order.duration);
  const saving = Math.min(savingSeconds(envelope), Math.floor(ahead / 4));
  const leaveBelow = Math.min(LEAVE_BELOW, Math.floor(ahead / 6)) + saving;
  const shortAt = fundedUntil - leaveBelow;
  const regular = paidUntil + Math.max(1, Math.min(MOST_UNCLAIMED, Math.floor(ahead / 2)));
  // Claim once more when funds run low, because the consumer may have topped up. If that claim does not show up on the chain,
  // the node ends the lease a little later.
  const isAnswered = paidUntil >= shortAt;
  return {
    claimAt: isAnswered ? regular : Math.min(regular, shortAt),
    warnAt: fundedUntil - Math.min(WARN_BELOW + saving, Math.floor(ahead / 2)),
    leaveAt: isAnswered ? shortAt : fundedUntil - Math.floor((leaveBelow + saving) / 2),
  };
}

/** Tells whether to claim payment now. Claims continue in every phase of a lease, because delivering the result is billed too. */
export function isClaimDue({ chain, record, node }: LeaseFacts, now: Seconds): boolean {
  const isOver = (record.result ?? record.left) !== undefined && record.keepsUntil === undefined;
  if (chain.kind !== "hired" || isOver) return false;
  if (!node.maySign || node.isClaiming || node.isCompleting) return false;
  const { claimAt } = moneyOf(chain, record);
  return now >= claimAt && claimAt < chain.endsAt;
}
