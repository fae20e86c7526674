/**
 * Builds each node's track record with an account. What a supervisor saw takes precedence over the chain, on which any digest
 * passes for a result. The chain fills in the leases that this machine did not watch.
 */

import { HAND_OVER_SECONDS } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Market } from "../../chain/market.ts";
import type { LeaseSummary, RunSummary } from "../../chain/runs.ts";
import {
  isFailure,
  type LeaseOutcome,
  OUTCOME_HALF_LIFE_SECONDS,
  OUTCOME_MEMORY_SECONDS,
  type OutcomeSource,
  type Verdict,
} from "../../model/lease-outcome.ts";
import type { ProviderTrackRecord } from "../../model/offer.ts";
import { leaseKey } from "../../model/run.ts";

/** How long a node whose last lease failed comes last at any price, because it may still be broken. */
export const FAILURE_PENALTY_SECONDS = 6 * 3_600;

/** Reads each node's track record with the wallet's account. */
export async function readProviderRecords(
  market: Partial<Pick<Market, "wallet" | "runs" | "head">>,
  outcomes?: OutcomeSource,
): Promise<ReadonlyMap<Address, ProviderTrackRecord>> {
  const consumer = market.wallet?.account.address;
  const [runs = [], seen = []] = await Promise.all([
    consumer && market.runs?.(consumer).catch(() => undefined), // this machine's outcomes still count
    outcomes?.(),
  ]);
  const head = runs.length + seen.length === 0 ? undefined : await market.head?.();
  return providerRecordsOf(runs, Number(head?.timestamp ?? 0), seen);
}

/** `runs` must be sorted newest first. `now` is the chain's Unix time. The most recently used nodes come last. */
export function providerRecordsOf(
  runs: readonly RunSummary[],
  now: number,
  seen: readonly LeaseOutcome[] = [],
): Map<Address, ProviderTrackRecord> {
  const records = new Map<Address, ProviderTrackRecord>();
  for (const outcome of mergeOutcomes(runs, now, seen)) {
    const { node, verdict, at, seconds = 0 } = outcome;
    if (verdict === "excused") continue;
    const { runs = 0, failed = 0, recent } = records.get(node) ?? {};
    const age = Math.max(0, now - at);
    const weight = age < OUTCOME_MEMORY_SECONDS ? 0.5 ** (age / OUTCOME_HALF_LIFE_SECONDS) : 0;
    const hasFailed = isFailure(outcome);
    records.delete(node);
    records.set(node, {
      runs: runs + 1,
      failed: failed + Number(hasFailed),
      isPassedOver: hasFailed && age < FAILURE_PENALTY_SECONDS,
      recent: {
        failures: (recent?.failures ?? 0) + (hasFailed ? weight : 0),
        seconds: (recent?.seconds ?? 0) + weight * seconds,
      },
    });
  }
  return records;
}

/** Returns one outcome for each ended lease, oldest first. Of two that ended in the same second, the newer run's is last. */
export function mergeOutcomes(
  runs: readonly RunSummary[],
  now: number,
  seen: readonly LeaseOutcome[],
): LeaseOutcome[] {
  const unmatched = new Map(seen.map((outcome) => [outcome.lease, outcome]));
  const merged: LeaseOutcome[] = [];
  for (const { leases, orderedAt } of runs.toReversed())
    for (const summary of leases) {
      const lease = leaseKey(summary);
      const own = unmatched.get(lease);
      unmatched.delete(lease);
      const verdict = verdictOf(summary, own, now);
      if (verdict === undefined) continue;
      const at = summary.endedAt ?? now;
      const ran = own && isFailure(own) ? own.seconds : undefined;
      merged.push({
        lease,
        node: summary.node,
        verdict,
        at,
        seconds: Math.min(at - orderedAt, ran ?? Infinity),
      });
    }
  return [...unmatched.values(), ...merged].sort((one, other) => one.at - other.at);
}

function verdictOf(
  { state, endedAt }: LeaseSummary,
  own: LeaseOutcome | undefined,
  now: number,
): Verdict | undefined {
  if (own !== undefined && isFailure(own)) return own.verdict;
  if (state === "running") return undefined;
  if (state === "completed") return "delivered";
  const isOverdue = state === "left" || now > (endedAt ?? now) + HAND_OVER_SECONDS;
  return own?.verdict ?? (isOverdue ? "failed" : undefined);
}
