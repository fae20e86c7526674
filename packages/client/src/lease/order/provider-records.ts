import { HAND_OVER_SECONDS } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Market } from "../../chain/market.ts";
import type { LeaseSummary, RunSummary } from "../../chain/runs.ts";
import type { ProviderTrackRecord } from "../../model/offer.ts";

/** How long a node is ranked lower after one of its leases ends without a result. */
export const FAILURE_PENALTY_SECONDS = 6 * 3_600;

/** Reads each node's track record with the wallet's account. It comes from the chain, so it is the same on every machine. */
export async function readProviderRecords(
  market: Partial<Pick<Market, "wallet" | "runs" | "head">>,
): Promise<ReadonlyMap<Address, ProviderTrackRecord>> {
  const consumer = market.wallet?.account.address;
  const runs = (consumer && (await market.runs?.(consumer))) ?? [];
  const head = runs.length === 0 ? undefined : await market.head?.();
  return providerRecordsOf(runs, Number(head?.timestamp ?? 0));
}

/** `runs` must be sorted newest first. `now` is the chain's Unix time. */
export function providerRecordsOf(
  runs: readonly RunSummary[],
  now: number,
): Map<Address, ProviderTrackRecord> {
  const hasEnded = ({ state, endedAt = now }: LeaseSummary) =>
    state === "stopped" ? now > endedAt + HAND_OVER_SECONDS : state !== "running";
  // If two leases ended in the same second, the newer run's lease is treated as the later one.
  const ended = runs
    .toReversed()
    .flatMap(({ leases }) => leases.filter(hasEnded))
    .sort((one, other) => (one.endedAt ?? 0) - (other.endedAt ?? 0));
  const records = new Map<Address, ProviderTrackRecord>();
  for (const { node, state, endedAt = now } of ended) {
    const { runs = 0, failed = 0 } = records.get(node) ?? {};
    const hasFailed = state !== "completed";
    const isPassedOver = hasFailed && now < endedAt + FAILURE_PENALTY_SECONDS;
    records.delete(node); // reinsert, so that the most recently used nodes come last
    records.set(node, { runs: runs + 1, failed: failed + Number(hasFailed), isPassedOver });
  }
  return records;
}
