/** The recent orders and payments of a market, or of one of its nodes. */

import type { Address, Hex } from "viem";
import { accountTopic, eventTopic, type MarketEvent } from "../events.ts";
import type { Market } from "../market.ts";
import { type Paged, readRecentLogs } from "./log-pages.ts";
import { accessOf } from "./state.ts";

/** How far back activity and track records reach by default, in seconds. */
export const RECENT_SECONDS = 30 * 86_400;

export interface Payment {
  /** Unix time. */
  readonly time: number;
  readonly node: Address;
  /** What the payer paid, including `fee`, in token base units. */
  readonly amount: bigint;
  readonly fee: bigint;
}

export interface Activity {
  /** The tasks that were ordered in the period, newest first, and then older ones that were paid for in it. */
  readonly taskIds: readonly Hex[];
  /** Oldest first. */
  readonly payments: readonly Payment[];
  /** The sum of the payments, in token base units. */
  readonly paid: bigint;
}

export interface ActivityOptions {
  /** Default: the whole market. */
  readonly node?: Address | undefined;
  readonly seconds?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export function readActivity(
  market: Market,
  { node, seconds = RECENT_SECONDS, signal }: ActivityOptions = {},
): Promise<Paged<Activity>> {
  const filter = [
    [eventTopic("LeaseStarted"), eventTopic("LeasePaid")],
    undefined,
    node && accountTopic(node),
  ];
  return readRecentLogs(accessOf(market), { filter, seconds, summarize: activityOf }, signal);
}

function activityOf(events: readonly MarketEvent[]): Activity {
  const starts = events.filter((event) => event.name === "LeaseStarted");
  const payments = events.filter((event) => event.name === "LeasePaid");
  return {
    taskIds: [...new Set([...payments, ...starts].reverse().map(({ args }) => args.taskId))],
    payments: payments.map(({ time, args: { node, amount, fee } }) => ({ time, node, amount, fee })),
    paid: payments.reduce((sum, { args }) => sum + args.amount, 0n),
  };
}
