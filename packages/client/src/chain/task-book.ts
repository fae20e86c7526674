import { taskRegistryAbi } from "@dekuper/protocol";
import {
  type Address,
  type ContractFunctionReturnType,
  decodeFunctionResult,
  encodeFunctionData,
  type Hex,
  zeroAddress,
  zeroHash,
} from "viem";
import { failedTo, isRpcRefusal } from "./errors.ts";
import type { ChainAccess } from "./logs.ts";
import {
  endedLeaseFields,
  type LeaseSummary,
  openLeaseFields,
  type RunSummary,
  summarizeLeases,
} from "./runs.ts";

const abi = taskRegistryAbi;
type ContractRun = ContractFunctionReturnType<typeof abi, "view", "run">[0];

/** The value of the TaskBook contract's `Stage` enum for a lease that is over. */
const STAGE_OVER = 0;
/** Number of runs to read per call. Reading a run with one lease takes about 25,000 gas. */
export const PAGE_SIZE = 256;

/**
 * Reads a consumer's runs from contract state, oldest first, omitting the first `skipped`. It stops after the page that
 * reaches `enough`. Throws viem's errors.
 */
export async function readRunsOf(
  { client, network }: ChainAccess,
  consumer: Address,
  blockNumber?: bigint,
  skipped = 0,
  enough = Number.POSITIVE_INFINITY,
): Promise<RunSummary[]> {
  const book = {
    address: network.deployment.taskRegistry,
    abi,
    functionName: "runsOf",
    blockNumber,
  } as const;
  const runs: RunSummary[] = [];
  for (let page = PAGE_SIZE; ;) {
    try {
      const args = [consumer, BigInt(skipped + runs.length), BigInt(page)] as const;
      const [found, time] = await client.readContract({ ...book, args });
      runs.push(...found.map((run) => summaryOf(run, Number(time))));
      if (found.length < page || runs.length >= enough) return runs;
    } catch (cause) {
      // Runs with many leases can exceed the RPC's gas limit for a call, so retry with a smaller page.
      if (page === 1 || !isRpcRefusal(cause)) throw cause;
      page /= 4;
    }
  }
}

/**
 * Reads the runs of several consumers in one call, oldest first. An entry is undefined if that consumer has more than
 * `most` runs, and all entries are if the RPC refuses the call. Throws viem's errors.
 */
export async function readRunsOfConsumers(
  { client, network }: ChainAccess,
  consumers: readonly Address[],
  most: number,
  blockNumber: bigint,
): Promise<(RunSummary[] | undefined)[]> {
  const calls = consumers.map((consumer) =>
    encodeFunctionData({ abi, functionName: "runsOf", args: [consumer, 0n, BigInt(most + 1)] }),
  );
  const address = network.deployment.taskRegistry;
  const answer = await client
    .simulateContract({ address, abi, functionName: "multicall", args: [calls], blockNumber })
    .catch((cause) => (isRpcRefusal(cause) ? undefined : Promise.reject(cause)));
  return consumers.map((_, at) => {
    const data = answer?.result[at];
    if (data === undefined) return undefined;
    const [found, time] = decodeFunctionResult({ abi, functionName: "runsOf", data });
    return found.length > most ? undefined : found.map((run) => summaryOf(run, Number(time)));
  });
}

/** Reads runs by task id, skipping ids that were never ordered. */
export async function readRuns(
  { client, network }: ChainAccess,
  ids: readonly Hex[],
  blockNumber?: bigint,
): Promise<RunSummary[]> {
  const runs: RunSummary[] = [];
  for (let at = 0; at < ids.length; at += PAGE_SIZE) {
    const calls = ids
      .slice(at, at + PAGE_SIZE)
      .map((id) => encodeFunctionData({ abi, functionName: "run", args: [id] }));
    const { result } = await client
      .simulateContract({
        address: network.deployment.taskRegistry,
        abi,
        functionName: "multicall",
        args: [calls],
        blockNumber,
      })
      .catch(failedTo("read the run", network));
    for (const data of result) {
      const [run, time] = decodeFunctionResult({ abi, functionName: "run", data });
      if (run.consumer !== zeroAddress) runs.push(summaryOf(run, Number(time)));
    }
  }
  return runs;
}

function summaryOf({ taskId, consumer, startedAt, order, leases }: ContractRun, now: number): RunSummary {
  const summaries = leases.map(
    (lease, index): LeaseSummary => ({
      taskId,
      index,
      node: lease.node,
      ratePerHour: lease.ratePerHour,
      paid: lease.paid,
      checkpoint: lease.checkpoint === zeroHash ? undefined : lease.checkpoint,
      ...(lease.extended > 0 && { extendedSeconds: lease.extended }),
      ...(lease.stage === STAGE_OVER
        ? endedLeaseFields(lease.endsAt, lease.result)
        : openLeaseFields(lease, now)),
    }),
  );
  return { ...summarizeLeases(summaries), taskId, consumer, order, orderedAt: startedAt };
}
