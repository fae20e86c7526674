import { LogRange, type Network } from "@dekuper/protocol";
import { type Address, type Hex, type PublicClient, type RpcLog, toHex } from "viem";
import { isRpcRefusal, rpcFailure } from "./errors.ts";

/** A topic filter for `eth_getLogs`. Undefined matches anything, and a list matches any of its items. */
export type TopicFilter = readonly (Hex | readonly Hex[] | undefined)[];

/** The first and the last block of a range. */
export type BlockRange = readonly [from: number, to: number];

/** A log of the market's contracts, with the Unix time of its block. */
export interface DatedLog {
  readonly block: number;
  readonly index: number;
  readonly time: number;
  readonly transaction: Hex;
  readonly topics: readonly Hex[];
  readonly data: Hex;
}

export interface ChainAccess {
  readonly client: PublicClient;
  readonly network: Network;
}

/** For each client, how many blocks its RPC has been found to serve per request. */
const rangeLimits = new WeakMap<PublicClient, LogRange>();

/** Reads the logs that match any of the filters, with one request for each filter. Throws viem's errors. */
export async function getLogs(
  { client, network }: ChainAccess,
  filters: readonly TopicFilter[],
  [from, to]: BlockRange,
  address: Address[] = [network.deployment.taskRegistry, network.deployment.paymentEscrow],
): Promise<RpcLog[]> {
  const within = { address, fromBlock: toHex(from), toBlock: toHex(to) };
  const pages = await Promise.all(
    filters.map((filter) => {
      const topics = filter.map((topic) => (typeof topic === "object" ? [...topic] : (topic ?? null)));
      return client.request({ method: "eth_getLogs", params: [{ ...within, topics }] });
    }),
  );
  return pages.flat();
}

/** Reads the logs of any number of blocks, split into ranges that the RPC accepts. Yields each range's last block and logs. */
export async function* scanLogs(
  access: ChainAccess,
  filters: readonly TopicFilter[],
  [first, last]: BlockRange,
  contracts?: Address[],
): AsyncGenerator<{ readonly to: number; readonly logs: readonly RpcLog[] }, void, void> {
  const range = rangeLimits.get(access.client) ?? new LogRange();
  rangeLimits.set(access.client, range);
  for (let from = first; from <= last;) {
    const blocks = Math.min(range.blocks, last - from + 1);
    const to = from + blocks - 1;
    const logs = await getLogs(access, filters, [from, to], contracts).catch((cause) => {
      if (blocks === 1 || !isRpcRefusal(cause)) throw rpcFailure(cause, access.network);
      range.refused(blocks);
    });
    if (logs === undefined) continue;
    range.served(blocks);
    yield { to, logs };
    from = to + 1;
  }
}

/** Returns the time of a log's block, which only some RPCs include. */
export const blockTimestampOf = (log: RpcLog): Hex | null | undefined =>
  (log as { readonly blockTimestamp?: Hex | null }).blockTimestamp;

/** Adds block timestamps to logs. If the RPC did not include them, each block is fetched once. */
export async function withTimestamps(
  { client, network }: ChainAccess,
  logs: readonly RpcLog[],
): Promise<DatedLog[]> {
  const undated = new Set(logs.filter((log) => !blockTimestampOf(log)).map(({ blockNumber }) => blockNumber));
  const read = [...undated].map(async (number) => {
    const block = await client.getBlock({ blockNumber: BigInt(number ?? 0) }).catch((cause) => {
      throw rpcFailure(cause, network);
    });
    return [number, Number(block.timestamp)] as const;
  });
  const times = new Map(await Promise.all(read));
  return logs.map((log) => ({
    block: Number(log.blockNumber),
    index: Number(log.logIndex),
    time: times.get(log.blockNumber) ?? Number(blockTimestampOf(log)),
    transaction: log.transactionHash ?? "0x",
    topics: log.topics,
    data: log.data,
  }));
}

/** Sorts logs oldest first, and removes duplicates. */
export function sortAndDedupeLogs(logs: readonly DatedLog[]): DatedLog[] {
  const unique = new Map(logs.map((log) => [`${log.block}:${log.index}`, log]));
  return [...unique.values()].sort((left, right) => left.block - right.block || left.index - right.index);
}

/**
 * Finds the last block before a Unix time, or the first block of the range if there is none. The search goes backwards
 * from the end, so its cost depends on how long ago the time is, not on the size of the range. Throws `RPC_UNAVAILABLE` if
 * the RPC has pruned the block.
 */
export async function blockBefore(
  { client, network }: ChainAccess,
  [first, last]: BlockRange,
  time: number,
): Promise<number> {
  let pruned: unknown;
  const isBefore = async (number: number): Promise<boolean> => {
    try {
      const isEarlier = (await client.getBlock({ blockNumber: BigInt(number) })).timestamp < time;
      if (isEarlier) pruned = undefined;
      return isEarlier;
    } catch (cause) {
      if (!isRpcRefusal(cause)) throw rpcFailure(cause, network);
      pruned = cause;
      return true;
    }
  };
  let [low, high] = [last, last + 1];
  for (let step = 8; low > first && !(await isBefore(low)); step *= 8)
    [low, high] = [Math.max(first, low - step), low];
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if (await isBefore(middle)) low = middle;
    else high = middle;
  }
  if (pruned !== undefined) throw rpcFailure(pruned, network);
  return low;
}
