/** What the explorer reads from contract state. It takes a few calls at any age of the market, and needs no history. */

import { taskRegistryAbi } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { failedTo } from "../errors.ts";
import type { ChainAccess } from "../logs.ts";
import type { Market } from "../market.ts";
import { NodeReader } from "../nodes.ts";
import { type RunSummary, readMinedOrders } from "../runs.ts";
import { readRuns } from "../task-book.ts";

export interface MarketFee {
  /** The market's share of each payment, in hundredths of a percent. */
  readonly feeBps: number;
  readonly feeRecipient: Address;
}

/** A task as anybody can see it. */
export interface PublicTask extends RunSummary {
  /** The name that each lease's node gives itself today, if it has one. */
  readonly providers: readonly (string | undefined)[];
  /** The chain's Unix time when the task was read. */
  readonly readAt: number;
}

export const accessOf = ({ publicClient, network }: Market): ChainAccess => ({
  client: publicClient,
  network,
});

export async function readMarketFee({ publicClient, network }: Market): Promise<MarketFee> {
  const registry = { address: network.deployment.taskRegistry, abi: taskRegistryAbi } as const;
  const [feeBps, feeRecipient] = await Promise.all([
    publicClient.readContract({ ...registry, functionName: "feeBps" }),
    publicClient.readContract({ ...registry, functionName: "feeRecipient" }),
  ]).catch(failedTo("read the market's fee", network));
  return { feeBps: Number(feeBps), feeRecipient };
}

/** Reads tasks in the given order, skipping ids that were never ordered. */
export async function readTaskSummaries(market: Market, ids: readonly Hex[]): Promise<RunSummary[]> {
  return (await market.revision()) > 1 ? readRuns(accessOf(market), ids) : readMinedOrders(market, ids);
}

/** Like `readTaskSummaries`, with the providers' names. A screenful of tasks takes three calls. */
export async function readPublicTasks(market: Market, ids: readonly Hex[]): Promise<PublicTask[]> {
  const tasks = await readTaskSummaries(market, ids);
  if (tasks.length === 0) return [];
  const addresses = new Set(tasks.flatMap(({ leases }) => leases.map(({ node }) => node)));
  // The head is read after the tasks, so that no payment is newer than `readAt`.
  const [head, nodes] = await Promise.all([
    market.head(),
    new NodeReader(market.publicClient, market.network).some([...addresses]),
  ]);
  const names = new Map(nodes.map(({ address, offer }) => [address, offer?.name || undefined]));
  return tasks.map((task) => ({
    ...task,
    providers: task.leases.map(({ node }) => names.get(node)),
    readAt: Number(head.timestamp),
  }));
}
