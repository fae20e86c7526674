import { CLAIM_SECONDS, taskRegistryAbi } from "@dekuper/protocol";
import { encodeFunctionData } from "viem";
import { readHead } from "./head.ts";
import type { LeaseSummary, RunSummary } from "./runs.ts";
import { type Sender, type SentTransaction, send } from "./send.ts";

/** A refund of locked money that providers never claimed. */
export interface ReclaimResult extends SentTransaction {
  /** Token base units. */
  readonly amount: bigint;
  readonly leases: readonly LeaseSummary[];
}

/** Maximum number of leases per transaction. The rest are left for the next call. */
const MAX_LEASES = 100;

/** Ends, in one transaction, the leases whose nodes missed the one-day deadline to claim. Returns undefined if there are none. */
export async function reclaim(
  sender: Sender,
  runs: readonly RunSummary[],
  revision: number,
): Promise<ReclaimResult | undefined> {
  // Revision 1 never deletes a reclaimed lease, so treat it as done once it is stopped and has nothing locked.
  const open = runs
    .flatMap(({ leases }) => leases)
    .filter(
      ({ state, locked }) => locked !== undefined && (revision > 1 || locked > 0n || state === "running"),
    );
  if (open.length === 0) return undefined;
  const now = Number((await readHead(sender)).timestamp);
  const leases = open
    .filter(({ fundedUntil = now }) => now > fundedUntil + CLAIM_SECONDS)
    .slice(0, MAX_LEASES);
  if (leases.length === 0) return undefined;
  const abi = taskRegistryAbi;
  const calls = leases.map(({ taskId, index }) =>
    encodeFunctionData({ abi, functionName: "stop", args: [taskId, [BigInt(index)]] }),
  );
  const sent = await send(sender, "take back unclaimed money", {
    address: sender.network.deployment.taskRegistry,
    abi,
    functionName: "multicall",
    args: [calls],
  });
  return { ...sent, leases, amount: leases.reduce((sum, { locked = 0n }) => sum + locked, 0n) };
}
