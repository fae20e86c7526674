import type { Network } from "@dekuper/protocol";
import { type Address, type Hex, type PublicClient, type RpcLog, toHex } from "viem";
import { isRefusal, rpcFailure } from "./errors.ts";

/** Topics of `eth_getLogs`: undefined matches anything, and a list matches each of its items. */
export type TopicFilter = readonly (Hex | readonly Hex[] | undefined)[];

/** Number of blocks in the first request. If the RPC refuses, the next request asks for a quarter, down to 1 block. */
const FIRST_RANGE = 10_000n;
const LARGEST_RANGE = 100_000n;

/** Reads all logs of these contracts that match any of the filters, oldest first. Splits the range if the RPC refuses it. */
export async function getLogsInRanges(
  client: PublicClient,
  network: Network,
  query: {
    readonly address: readonly Address[];
    readonly filters: readonly TopicFilter[];
    readonly fromBlock: bigint;
    readonly toBlock: bigint;
  },
): Promise<RpcLog[]> {
  const found: RpcLog[] = [];
  let range = FIRST_RANGE;
  let from = query.fromBlock;
  while (from <= query.toBlock) {
    const to = from + range - 1n < query.toBlock ? from + range - 1n : query.toBlock;
    try {
      const within = { address: [...query.address], fromBlock: toHex(from), toBlock: toHex(to) };
      const pages = await Promise.all(
        query.filters.map((filter) => {
          const topics = filter.map((topic) => (typeof topic === "object" ? [...topic] : (topic ?? null)));
          return client.request({ method: "eth_getLogs", params: [{ ...within, topics }] });
        }),
      );
      for (const logs of pages) found.push(...logs);
      from = to + 1n;
      if (range < LARGEST_RANGE) range *= 2n;
    } catch (cause) {
      if (range === 1n || !isRefusal(cause)) throw rpcFailure(cause, network);
      range = range > 8n ? range / 4n : 1n;
    }
  }
  const unique = new Map(found.map((log) => [`${log.blockHash}:${log.logIndex}`, log]));
  return [...unique.values()].sort(byPosition);
}

function byPosition(left: RpcLog, right: RpcLog): number {
  return (
    Number(left.blockNumber ?? 0) - Number(right.blockNumber ?? 0) ||
    Number(left.logIndex ?? 0) - Number(right.logIndex ?? 0)
  );
}

/** Finds the last block before a time, by binary search. */
export async function blockBefore(
  client: PublicClient,
  bounds: { readonly from: bigint; readonly to: bigint },
  timestamp: bigint,
): Promise<bigint> {
  let low = bounds.from;
  let high = bounds.to;
  while (low < high) {
    const middle = (low + high + 1n) / 2n;
    const block = await client.getBlock({ blockNumber: middle });
    if (block.timestamp < timestamp) low = middle;
    else high = middle - 1n;
  }
  return low;
}
