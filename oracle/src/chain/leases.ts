/**
 * Reads the on-chain state of this node's leases. Every responding RPC is queried, and a state counts only if all of them
 * agree on it. If they differ on how far a lease is funded, the earliest time wins, so that one faulty RPC cannot make the
 * node work unpaid.
 */

import { type Deployment, type LeaseRef, taskRegistryAbi } from "@dekuper/protocol";
import {
  type Address,
  decodeFunctionResult,
  encodeFunctionData,
  isAddressEqual,
  type PublicClient,
  zeroAddress,
} from "viem";
import type { ChainReader } from "./reader.ts";

/** The on-chain state of an active lease of this node. Times are in Unix seconds. */
export interface ActiveLease {
  readonly kind: "hired";
  readonly consumer: Address;
  /** Timestamp of the block that contains the order. */
  readonly startedAt: number;
  readonly paidUntil: number;
  readonly fundedUntil: number;
  readonly endsAt: number;
  /** The hourly price, in token base units. */
  readonly ratePerHour: bigint;
  /** Time that extensions have added. Missing if there were none. */
  readonly extendedSeconds?: number;
}

/**
 * The state of a lease, according to all responding RPCs.
 * - `unknown`: no RPC responds, or they disagree
 * - `absent`: the order did not exist as of the block time `at` (Unix seconds)
 * - `over`: the order exists, but this node's lease has ended
 */
export type ChainLease =
  | { readonly kind: "unknown" }
  | { readonly kind: "absent"; readonly at: number }
  | ActiveLease
  | { readonly kind: "over" };

/** Number of leases to read in one call, far below the gas limit of RPCs. */
const LEASES_PER_CALL = 200;

/** Reads leases of `node` from every RPC that responded to the last poll, in batches of 200. */
export async function readLeases(
  reader: Pick<ChainReader, "answers">,
  { taskRegistry }: Deployment,
  node: Address,
  leases: readonly LeaseRef[],
  revision = 1,
): Promise<readonly ChainLease[]> {
  const batches = Array.from({ length: Math.ceil(leases.length / LEASES_PER_CALL) }, (_, index) =>
    leases.slice(index * LEASES_PER_CALL, (index + 1) * LEASES_PER_CALL),
  );
  const asked = await Promise.allSettled(
    reader.answers.map(async ({ rpc, head }) => {
      // Read the state at the head that the RPC reported. If the RPC has fallen behind, it fails instead of giving old data.
      const at = { taskRegistry, revision, node, block: BigInt(head.number), time: head.timestamp };
      return (await Promise.all(batches.map((batch) => readBatch(rpc.client, at, batch)))).flat();
    }),
  );
  const answers = asked.filter((result) => result.status === "fulfilled").map(({ value }) => value);
  return leases.map((_, index) =>
    mergeLeaseStates(answers.map((answer) => answer[index] ?? { kind: "unknown" })),
  );
}

/** Merges what the RPCs report about a lease, taking the lowest funding. `answers` is sorted by latest block, highest first. */
export function mergeLeaseStates(answers: readonly ChainLease[]): ChainLease {
  const [first] = answers;
  if (first === undefined || answers.some(({ kind }) => kind !== first.kind)) return { kind: "unknown" };
  // If an RPC reported too much money, the node would work without pay.
  const hired = answers.filter((answer) => answer.kind === "hired");
  if (first.kind === "hired")
    return hired.reduce((poorest, next) => (next.fundedUntil < poorest.fundedUntil ? next : poorest), first);
  const times = answers.flatMap((answer) => (answer.kind === "absent" ? [answer.at] : []));
  return first.kind === "absent" ? { kind: "absent", at: Math.min(...times) } : first;
}

async function readBatch(
  client: PublicClient,
  at: { taskRegistry: Address; revision: number; node: Address; block: bigint; time: number },
  leases: readonly LeaseRef[],
): Promise<ChainLease[]> {
  const abi = taskRegistryAbi;
  const calls = leases.flatMap(({ taskId, index }) => [
    encodeFunctionData({ abi, functionName: "tasks", args: [taskId] }),
    encodeFunctionData({ abi, functionName: "leases", args: [taskId, BigInt(index)] }),
    ...(at.revision > 1
      ? [encodeFunctionData({ abi, functionName: "extensionOf", args: [taskId, BigInt(index)] })]
      : []),
  ]);
  const each = calls.length / leases.length;
  const { result } = await client.simulateContract({
    address: at.taskRegistry,
    abi,
    functionName: "multicall",
    args: [calls],
    blockNumber: at.block,
  });
  return leases.map((_, index): ChainLease => {
    const [task = "0x", lease = "0x", extension] = result.slice(each * index, each * (index + 1));
    const { consumer, startedAt } = decodeFunctionResult({ abi, functionName: "tasks", data: task });
    if (consumer === zeroAddress) return { kind: "absent", at: at.time };
    const state = decodeFunctionResult({ abi, functionName: "leases", data: lease });
    if (!isAddressEqual(state.node, at.node)) return { kind: "over" };
    const { paidUntil, fundedUntil, endsAt, ratePerHour } = state;
    const extendedSeconds =
      extension && decodeFunctionResult({ abi, functionName: "extensionOf", data: extension });
    const terms = { consumer, startedAt, paidUntil, fundedUntil, endsAt, ratePerHour };
    return { kind: "hired", ...terms, ...(extendedSeconds ? { extendedSeconds } : {}) };
  });
}
