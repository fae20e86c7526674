import { HAND_OVER_SECONDS } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Market } from "../../chain/market.ts";
import type { LeaseSummary, RunSummary } from "../../chain/runs.ts";
import type { ProviderRecord } from "../../model/offer.ts";

/** Time for which a node is passed over after a lease without a result, in seconds. */
export const PASSED_OVER_SECONDS = 6 * 3_600;

/** Reads what the account of the market's wallet has seen of each node. The chain has it, so all its machines agree. */
export async function readProviderRecords(
  market: Partial<Pick<Market, "wallet" | "runs" | "head">>,
): Promise<ReadonlyMap<Address, ProviderRecord>> {
  const consumer = market.wallet?.account.address;
  const runs = (consumer && (await market.runs?.(consumer))) ?? [];
  const head = runs.length === 0 ? undefined : await market.head?.();
  return providerRecordsOf(runs, Number(head?.timestamp ?? 0));
}

/** `runs` come newest first. `now` is the chain's Unix time. */
export function providerRecordsOf(runs: readonly RunSummary[], now: number): Map<Address, ProviderRecord> {
  const hasEnded = ({ state, endedAt = now }: LeaseSummary) =>
    state === "stopped" ? now > endedAt + HAND_OVER_SECONDS : state !== "running";
  // Of two leases that ended in the same second, the newer run counts.
  const ended = runs
    .toReversed()
    .flatMap(({ leases }) => leases.filter(hasEnded))
    .sort((one, other) => (one.endedAt ?? 0) - (other.endedAt ?? 0));
  const records = new Map<Address, ProviderRecord>();
  for (const { node, state, endedAt = now } of ended) {
    const { runs = 0, failed = 0 } = records.get(node) ?? {};
    const hasFailed = state !== "completed";
    const isPassedOver = hasFailed && now < endedAt + PASSED_OVER_SECONDS;
    records.delete(node); // so that the nodes of the last runs come last
    records.set(node, { runs: runs + 1, failed: failed + Number(hasFailed), isPassedOver });
  }
  return records;
}
