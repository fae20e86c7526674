/**
 * Decides whether a node is to blame for how its lease ended. The record's own facts come first: once a supervisor has given
 * a provider up, nothing that the node reports or posts changes that.
 */

import type { WatchedEnd } from "../lease/watch/watch-options.ts";
import { type EndKind, isPreemption, kindOfReason } from "../model/ends.ts";
import {
  isLeaseVerdict,
  type LeaseOutcome,
  type LeaseVerdict,
  type Verdict,
} from "../model/lease-outcome.ts";
import { leaseKey } from "../model/run.ts";
import { type RunRecord, runOf, stopRequestOf } from "./record.ts";

/** If a silent node's last status is older than this, the machine may have slept through an orderly end. */
const MAX_STATUS_AGE_SECONDS = 180;
/** The reasons for aborting a lease that lie with the client or the chain. */
const BLAMELESS_REFUSALS: readonly (string | undefined)[] = ["no-key", "order-vanished", "not-kept"];

const isLoss = (kind: EndKind | undefined): boolean => kind === "lost" || kind === "never-started";

/** Adds the verdict on a lease that has just been seen to end, unless it has one. `now` is Unix time. */
export function withVerdict(record: RunRecord, end: WatchedEnd, now: number): RunRecord {
  const key = leaseKey(end.lease);
  const verdict = record.verdicts?.[key] === undefined ? judge(record, end, now) : undefined;
  if (verdict === undefined) return record;
  const { orderBefore = now } = end.lease;
  const hasRun = (record.vacancies[key]?.kind ?? end.kind) !== "never-started";
  const seconds = hasRun ? Math.max(0, now - orderBefore) : 0;
  return { ...record, verdicts: { ...record.verdicts, [key]: { verdict, at: now, seconds } } };
}

/** Returns undefined if the supervisor knows no more than the chain does. */
function judge(record: RunRecord, end: WatchedEnd, now: number): Verdict | undefined {
  const { lease, kind, status, statusAt, wasOnline, wasOrdered } = end;
  const { run, vacancies } = record;
  if (run === undefined) return undefined;
  const refusal = status?.left?.reason;
  const blameless = status?.result === undefined ? "excused" : "delivered";
  const isPreempted = isPreemption(kindOfReason(status?.ended));
  if (!wasOrdered || (isPreempted && run.choice?.interruptible)) return blameless;
  if (isLoss(vacancies[leaseKey(lease)]?.kind)) return wasOnline ? "failed" : "excused";
  if (stopRequestOf(record) || hasMovedFrom(record, leaseKey(lease))) return blameless;
  if (BLAMELESS_REFUSALS.includes(refusal)) return "excused";
  // The node may have waited for another provider, or for an image whose login is wrong.
  if (refusal === "not-started" && run.leases.length > 1) return "excused";
  if (refusal === "pod-refused" && run.spec.login !== undefined) return "excused";
  if (isLoss(kind) || isPreemption(kind)) return wasOnline ? "failed" : "excused";
  if (kind === "silent") return now - statusAt / 1000 < MAX_STATUS_AGE_SECONDS ? "withheld" : undefined;
  return kind === "abandoned" ? undefined : blameless;
}

const hasMovedFrom = ({ run }: RunRecord, key: string): boolean =>
  run?.former?.some((lease) => lease.isMoved && leaseKey(lease) === key) === true;

/** Returns the outcomes of a run's leases, including those that ended without a supervisor's verdict. */
export function outcomesOf(record: RunRecord, now: number): LeaseOutcome[] {
  const current = runOf(record)?.leases ?? [];
  return [...(record.run?.former ?? []), ...current].flatMap((one) => {
    const lease = leaseKey(one);
    const stored = record.verdicts?.[lease];
    const seen = isLeaseVerdict(stored) ? stored : undefined;
    const isCurrent = current.some((other) => other === one);
    const verdict =
      (isCurrent && verdictOfDownload(record, seen)) ||
      (seen?.verdict ?? impliedVerdict(record, lease, isCurrent));
    if (verdict === undefined) return [];
    return {
      lease,
      node: one.node,
      verdict,
      at: Math.min(now, seen?.at ?? record.end?.at ?? now),
      seconds: seen?.seconds,
    };
  });
}

/** Corrects a verdict by what the download of the result has shown. A download's error does not name one of several nodes. */
function verdictOfDownload(record: RunRecord, seen: LeaseVerdict | undefined): Verdict | undefined {
  if (record.isDelivered) return seen?.verdict === "withheld" ? "delivered" : undefined;
  const { code } = record.retries.deliver?.error ?? {};
  const isInvalid = code === "RESULT_INVALID" || code === "BLOB_CORRUPT";
  return isInvalid && record.run?.leases.length === 1 ? "failed" : undefined;
}

/** Covers a stop or a move without a supervisor, and a loss under a controller that records no verdicts. */
function impliedVerdict(record: RunRecord, key: string, isCurrent: boolean): Verdict | undefined {
  if (isLoss(record.vacancies[key]?.kind)) return "failed";
  return (isCurrent ? stopRequestOf(record) : hasMovedFrom(record, key)) ? "excused" : undefined;
}
