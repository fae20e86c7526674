/**
 * How a node's recent leases ended, for all payers. It is for people to read. Providers are ranked by the payer's own
 * experience instead (see `readProviderRecords`), because a node can rent itself, and a rival can spoil its leases.
 */

import { CLAIM_SECONDS, HAND_OVER_SECONDS } from "@dekuper/protocol";
import { type Address, zeroHash } from "viem";
import { accountTopic, eventTopic, isLeaseEvent, type LeaseEvent, type MarketEvent } from "../events.ts";
import type { Market } from "../market.ts";
import { RECENT_SECONDS } from "./activity.ts";
import { type Coverage, type Paged, readRecentLogs } from "./log-pages.ts";
import { accessOf, readTaskSummaries } from "./state.ts";

/** Counts of the leases that started or ended in a period. */
export interface TrackRecord {
  /** The node recorded a result. The command itself may have failed, which the chain does not show. */
  readonly completed: number;
  /** The payer stopped the lease, and the node recorded a result or closed the lease promptly. */
  readonly stopped: number;
  /** The node left without a result, or has not closed the lease a day after its paid time ended. */
  readonly abandoned: number;
  /** The lease is running, or its result may still come. */
  readonly open: number;
}

/** Reads the track records of several nodes in one scan. The result has the order of `nodes`, which must not be empty. */
export function readTrackRecords(
  market: Market,
  nodes: readonly Address[],
  signal?: AbortSignal,
): Promise<Paged<TrackRecord[]>> {
  const kinds = (["LeaseStarted", "LeaseStopped", "LeaseCompleted"] as const).map(eventTopic);
  const summarize = async (events: readonly MarketEvent[], coverage: Coverage): Promise<TrackRecord[]> => {
    const leases = Map.groupBy(events.filter(isLeaseEvent), ({ args }) => `${args.taskId}/${args.index}`);
    const overdue = await readOverdue(market, [...leases.values()], coverage.until);
    return nodes.map((node) => {
      const record = { completed: 0, stopped: 0, abandoned: 0, open: 0 };
      for (const [id, own] of leases) {
        if (own[0]?.args.node.toLowerCase() !== node.toLowerCase()) continue;
        const outcome = overdue.has(id) ? "abandoned" : outcomeOf(own, coverage);
        if (outcome !== undefined) record[outcome]++;
      }
      return record;
    });
  };
  const filter = [kinds, undefined, nodes.map(accountTopic)];
  return readRecentLogs(accessOf(market), { filter, seconds: RECENT_SECONDS, summarize }, signal);
}

/** Returns undefined if a stop just before the period could explain a missing result. */
function outcomeOf(events: readonly LeaseEvent[], { from }: Coverage): keyof TrackRecord | undefined {
  const stop = events.find((event) => event.name === "LeaseStopped");
  const end = events.find((event) => event.name === "LeaseCompleted");
  if (end === undefined) return "open";
  if (end.args.result !== zeroHash) return stop === undefined ? "completed" : "stopped";
  // A run that is stopped before it starts has no result. A node that was lost, and so stopped, closes its lease late.
  if (stop !== undefined)
    return end.time <= Number(stop.args.endsAt) + HAND_OVER_SECONDS ? "stopped" : "abandoned";
  return events.length === 1 && end.time <= from + HAND_OVER_SECONDS ? undefined : "abandoned";
}

/** Finds the open leases that the contract regards as abandoned. A node that vanishes emits no event, so this needs state. */
async function readOverdue(
  market: Market,
  leases: readonly LeaseEvent[][],
  now: number,
): Promise<Set<string>> {
  const open = leases.filter((events) => events.every(({ name }) => name !== "LeaseCompleted"));
  const tasks = await readTaskSummaries(market, [...new Set(open.flat().map(({ args }) => args.taskId))]);
  return new Set(
    tasks
      .flatMap((task) => task.leases)
      .filter(({ fundedUntil = now }) => now > fundedUntil + CLAIM_SECONDS)
      .map(({ taskId, index }) => `${taskId}/${index}`),
  );
}
