import { type Envelope, type Order, savingSeconds } from "@dekuper/protocol";
import type { HiredLease } from "../chain/leases.ts";
import type { LeaseFacts, Seconds } from "./facts.ts";

/** Longest time between two claims, seconds. */
const MOST_UNCLAIMED = 3_600;
/** If less than this is prepaid, the node warns the consumer, in seconds. */
const WARN_BELOW = 1_800;
/** If less than this is prepaid, the node hands over the result and ends the lease, in seconds. */
const LEAVE_BELOW = 600;

type Funds = Pick<HiredLease, "paidUntil" | "fundedUntil" | "endsAt">;
type Terms = {
  readonly order: Pick<Order, "prepaid" | "duration">;
  readonly envelope: Pick<Envelope, "longGrace">;
};

/** Times at which the node must react to the lease's money. A time is undefined if the money lasts until the planned end. */
export interface Money {
  readonly claimAt: Seconds;
  /** The consumer should add money. */
  readonly warnAt: Seconds | undefined;
  /** The node hands over the result and ends the lease. */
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
  // Claim once more when the money runs low, because the consumer may have added some. If this claim gets no
  // answer, the node ends the lease a little later.
  const isAnswered = paidUntil >= shortAt;
  return {
    claimAt: isAnswered ? regular : Math.min(regular, shortAt),
    warnAt: fundedUntil - Math.min(WARN_BELOW + saving, Math.floor(ahead / 2)),
    leaveAt: isAnswered ? shortAt : fundedUntil - Math.floor((leaveBelow + saving) / 2),
  };
}

/** Tells whether to claim now. The node claims during every step of a lease, because handing over the result is also paid. */
export function isClaimDue({ chain, record, node }: LeaseFacts, now: Seconds): boolean {
  const isOver = (record.result ?? record.left) !== undefined && record.keepsUntil === undefined;
  if (chain.kind !== "hired" || isOver) return false;
  if (!node.maySign || node.isClaiming || node.isCompleting) return false;
  const { claimAt } = moneyOf(chain, record);
  return now >= claimAt && claimAt < chain.endsAt;
}
