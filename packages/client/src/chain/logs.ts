import { LogRange, type Network } from "@dekuper/protocol";
import { type Address, type Hex, type PublicClient, type RpcLog, toHex } from "viem";
import { isRefusal, rpcFailure } from "./errors.ts";

/** Topics of `eth_getLogs`: undefined matches anything, and a list matches each of its items. */
export type TopicFilter = readonly (Hex | readonly Hex[] | undefined)[];

/** What each client has learnt about its RPC. */
const ranges = new WeakMap<PublicClient, LogRange>();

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
  const range = ranges.get(client) ?? new LogRange();
  ranges.set(client, range);
  let from = query.fromBlock;
  while (from <= query.toBlock) {
    const blocks = Math.min(range.blocks, Number(query.toBlock - from) + 1);
    const to = from + BigInt(blocks - 1);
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
      range.served(blocks);
    } catch (cause) {
      if (blocks === 1 || !isRefusal(cause)) throw rpcFailure(cause, network);
      range.refused(blocks);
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
