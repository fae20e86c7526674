import { CLAIM_SECONDS, taskRegistryAbi } from "@dekuper/protocol";
import { encodeFunctionData } from "viem";
import { readHead } from "./head.ts";
import type { LeaseSummary, RunSummary } from "./runs.ts";
import { type Sender, type SentTransaction, send } from "./send.ts";

/** Money that came back from providers that never claimed it. */
export interface Reclaimed extends SentTransaction {
  /** Token base units. */
  readonly amount: bigint;
  readonly leases: readonly LeaseSummary[];
}

/** Maximum number of leases in one transaction. The next one takes the rest. */
const MAX_LEASES = 100;

/** Ends the leases whose nodes have let their day to claim pass, with one transaction. Returns undefined if there are none. */
export async function reclaim(
  sender: Sender,
  runs: readonly RunSummary[],
  revision: number,
): Promise<Reclaimed | undefined> {
  // Contracts of revision 1 keep such a lease for ever, so only its money and its clock show that it is done.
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
