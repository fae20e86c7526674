/**
 * Decides when the node claims payment, and what it does when a consumer's money runs low. A lease is prepaid for a
 * limited time, and each claim both collects what the node has earned and prepays the next period. If the consumer's
 * balance cannot cover that, the node stops the run early enough to deliver the result within the paid time.
 */

import { type Envelope, type Order, savingSeconds } from "@dekuper/protocol";
import type { ActiveLease } from "../../chain/leases.ts";
import type { ChainTimeSeconds, LeaseFacts } from "./facts.ts";

/** The longest time between two claims of a lease's payment. */
const MAX_CLAIM_INTERVAL_SECONDS = 3_600;
/** The node issues a low-funds warning when less than this much prepaid time remains. */
const LOW_FUNDS_WARNING_SECONDS = 1_800;
/** The node delivers the result and ends the lease when less than this much prepaid time remains. */
const LOW_FUNDS_STOP_SECONDS = 600;

type LeaseFunding = Pick<ActiveLease, "paidUntil" | "fundedUntil" | "endsAt">;
type BillingTerms = {
  readonly order: Pick<Order, "prepaid" | "duration">;
  readonly envelope: Pick<Envelope, "longGrace">;
};

/**
 * When to claim payment, warn of low funds and end the lease. The last two are undefined if the lease is funded to its
 * planned end.
 */
export interface BillingDeadlines {
  readonly claimAt: ChainTimeSeconds;
  /** When to warn that the consumer should add funds. */
  readonly warnAt: ChainTimeSeconds | undefined;
  /** When to deliver the result and end the lease for lack of funds. */
  readonly leaveAt: ChainTimeSeconds | undefined;
}

/**
 * Returns when to claim, to warn and to end the lease. Leases with little prepaid time, such as those of
 * tests, have shorter limits.
 */
export function billingDeadlinesOf(
  { paidUntil, fundedUntil, endsAt }: LeaseFunding,
  { order, envelope }: BillingTerms,
): BillingDeadlines {
  if (fundedUntil >= endsAt)
    return { claimAt: paidUntil + MAX_CLAIM_INTERVAL_SECONDS, warnAt: undefined, leaveAt: undefined };
  const ahead = Math.min(order.prepaid, order.duration);
  const saving = Math.min(savingSeconds(envelope), Math.floor(ahead / 4));
  const leaveBelow = Math.min(LOW_FUNDS_STOP_SECONDS, Math.floor(ahead / 6)) + saving;
  const shortAt = fundedUntil - leaveBelow;
  const regular = paidUntil + Math.max(1, Math.min(MAX_CLAIM_INTERVAL_SECONDS, Math.floor(ahead / 2)));
  // Claim once more when funds run low, because the consumer may have topped up. If that claim does not show up on the chain,
  // the node ends the lease a little later.
  const isAnswered = paidUntil >= shortAt;
  return {
    claimAt: isAnswered ? regular : Math.min(regular, shortAt),
    warnAt: fundedUntil - Math.min(LOW_FUNDS_WARNING_SECONDS + saving, Math.floor(ahead / 2)),
    leaveAt: isAnswered ? shortAt : fundedUntil - Math.floor((leaveBelow + saving) / 2),
  };
}

/** Tells whether to claim payment now. Claims continue in every phase of a lease, because delivering the result is billed too. */
export function isClaimDue({ chain, record, node }: LeaseFacts, now: ChainTimeSeconds): boolean {
  const isOver =
    (record.result ?? record.left) !== undefined && record.keepsUntil === undefined && !node.hasGuests;
  if (chain.kind !== "hired" || isOver) return false;
  if (!node.maySign || node.isClaiming || node.isCompleting) return false;
  const { claimAt } = billingDeadlinesOf(chain, record);
  return now >= claimAt && claimAt < chain.endsAt;
}
