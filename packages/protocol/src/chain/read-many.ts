import type { ContractFunctionParameters, PublicClient } from "viem";
import { rpcFaultOf } from "./rpc-faults.ts";

/** Calldata per multicall batch, in bytes. A deployless call can return only 24 KiB, which is about 150 numbers. */
const MULTICALL_BATCH_BYTES = 3_600;

/** Makes many calls with short results, up to a hundred with each `eth_call`. Throws viem's errors. */
export async function readMany<Result>(
  client: PublicClient,
  contracts: readonly ContractFunctionParameters[],
  blockNumber?: bigint,
): Promise<Result[]> {
  if (contracts.length <= 1)
    return Promise.all(
      contracts.map(async (call) => (await client.readContract({ ...call, blockNumber })) as Result),
    );
  const options = {
    deployless: true,
    allowFailure: false,
    batchSize: MULTICALL_BATCH_BYTES,
    blockNumber,
  } as const;
  return (await client.multicall({ contracts, ...options })) as Result[];
}

/** Like `readMany`, for calls that return one number each. */
export const readNumbers: typeof readMany<bigint> = readMany;

/** Like `readNumbers`, but returns zeros if the contract reverts, as a token does that lacks the function. */
export const readNumbersOrZeros: typeof readNumbers = (client, contracts, blockNumber) =>
  readNumbers(client, contracts, blockNumber).catch((error: unknown) => {
    if ((rpcFaultOf(error) ?? "reverted") !== "reverted") throw error;
    return contracts.map(() => 0n);
  });
