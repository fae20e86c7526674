import { paymentEscrowAbi, taskRegistryAbi } from "@dekuper/protocol";
import {
  type Address,
  type ContractEventName,
  decodeEventLog,
  type GetEventArgs,
  type Hex,
  pad,
  toEventSelector,
} from "viem";
import type { DatedLog } from "./logs.ts";

/** Position of an event on the chain. */
export interface EventPosition {
  readonly block: bigint;
  /** Unix time of the block. */
  readonly time: number;
  readonly transaction: Hex;
}

type EventOf<Abi extends typeof taskRegistryAbi | typeof paymentEscrowAbi, Name extends string> = {
  [Each in Name & ContractEventName<Abi>]: EventPosition & {
    readonly name: Each;
    readonly args: Required<
      GetEventArgs<Abi, Each, { EnableUnion: false; IndexedOnly: false; Required: true }>
    >;
  };
}[Name & ContractEventName<Abi>];

export type TaskCreated = EventOf<typeof taskRegistryAbi, "TaskCreated">;
/** An event in the life of a lease. */
export type LeaseEvent = EventOf<
  typeof taskRegistryAbi,
  "LeaseStarted" | "LeasePaid" | "LeaseClaimed" | "LeaseExtended" | "LeaseCompleted" | "LeaseStopped"
>;
export type MoneyEvent = EventOf<typeof paymentEscrowAbi, "Deposited" | "Withdrawn">;
type FeeRecipientChanged = EventOf<typeof taskRegistryAbi, "FeeRecipientChanged">;
export type MarketEvent = TaskCreated | LeaseEvent | MoneyEvent | FeeRecipientChanged;

export const isLeaseEvent = (event: MarketEvent): event is LeaseEvent => event.name.startsWith("Lease");

const abi = [...taskRegistryAbi, ...paymentEscrowAbi] as const;

/** Returns an event's selector, which is the first topic of its logs. */
export function eventTopic(name: MarketEvent["name"]): Hex {
  const item = abi.find((each) => each.type === "event" && each.name === name);
  return toEventSelector(item as never);
}

/** Encodes an account's address as a log topic. */
export const accountTopic = (account: Address): Hex => pad(account.toLowerCase() as Hex);

/** Decodes the market's logs. Ignores other logs. */
export function decodeEvents(logs: readonly DatedLog[]): MarketEvent[] {
  // Given the whole ABI, viem would hash every event's signature again for each log.
  const events = new Map(
    abi.filter((item) => item.type === "event").map((item) => [toEventSelector(item), [item]]),
  );
  return logs.flatMap(({ block, time, transaction, data, topics }) => {
    try {
      const { eventName: name, args } = decodeEventLog({
        abi: events.get(topics[0] ?? "0x") ?? [],
        data,
        topics: topics as [Hex, ...Hex[]],
      });
      return { block: BigInt(block), time, transaction, name, args } as unknown as MarketEvent;
    } catch {
      return [];
    }
  });
}
