import { type Network, paymentEscrowAbi, taskRegistryAbi } from "@dekuper/protocol";
import {
  type ContractEventName,
  decodeEventLog,
  type GetEventArgs,
  type Hex,
  type PublicClient,
  type RpcLog,
  toEventSelector,
} from "viem";
import { failedTo } from "./errors.ts";

/** Position of an event on the chain. */
export interface Place {
  readonly block: bigint;
  /** Unix time of the block. */
  readonly time: number;
  readonly transaction: Hex;
}

type EventOf<Abi extends typeof taskRegistryAbi | typeof paymentEscrowAbi, Name extends string> = {
  [Each in Name & ContractEventName<Abi>]: Place & {
    readonly name: Each;
    readonly args: Required<
      GetEventArgs<Abi, Each, { EnableUnion: false; IndexedOnly: false; Required: true }>
    >;
  };
}[Name & ContractEventName<Abi>];

export type TaskCreated = EventOf<typeof taskRegistryAbi, "TaskCreated">;
/** What happened to a lease. */
export type LeaseEvent = EventOf<
  typeof taskRegistryAbi,
  "LeaseStarted" | "LeasePaid" | "LeaseClaimed" | "LeaseCompleted" | "LeaseStopped"
>;
export type MoneyEvent = EventOf<typeof paymentEscrowAbi, "Deposited" | "Withdrawn">;
export type MarketEvent = TaskCreated | LeaseEvent | MoneyEvent;

const abi = [...taskRegistryAbi, ...paymentEscrowAbi] as const;

/** The first topic of an event. */
export function topicOf(name: MarketEvent["name"]): Hex {
  const item = abi.find((each) => each.type === "event" && each.name === name);
  return toEventSelector(item as never);
}

/** Decodes the market's logs and adds their times. Ignores other logs. */
export async function decodeEvents(
  client: PublicClient,
  network: Network,
  logs: readonly RpcLog[],
): Promise<MarketEvent[]> {
  const timeOf = await blockTimes(client, logs).catch(failedTo("read the blocks of events", network));
  return logs.flatMap((log) => {
    const decoded = decode(log);
    if (decoded === undefined) return [];
    const block = BigInt(log.blockNumber ?? 0);
    const place = { block, time: timeOf(log), transaction: log.transactionHash };
    return { ...place, name: decoded.eventName, args: decoded.args } as unknown as MarketEvent;
  });
}

function decode({ data, topics }: RpcLog) {
  try {
    return decodeEventLog({ abi, data, topics: topics as [Hex, ...Hex[]] });
  } catch {
    return undefined;
  }
}

/** Returns the times of logs. If the RPC does not include them, it reads each block once. */
async function blockTimes(client: PublicClient, logs: readonly RpcLog[]): Promise<(log: RpcLog) => number> {
  const dateOf = (log: RpcLog) => (log as { readonly blockTimestamp?: Hex | null }).blockTimestamp;
  const undated = new Set(logs.filter((log) => !dateOf(log)).map(({ blockNumber }) => blockNumber));
  const read = [...undated].map(async (number) => {
    const block = await client.getBlock({ blockNumber: BigInt(number ?? 0) });
    return [number, Number(block.timestamp)] as const;
  });
  const times = new Map(await Promise.all(read));
  return (log) => times.get(log.blockNumber) ?? Number(dateOf(log) ?? 0);
}
