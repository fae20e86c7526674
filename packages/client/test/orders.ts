import { taskIdOf } from "@dekuper/protocol";
import { bytesToHex, type Hex } from "viem";
import type { TestAccount } from "./chain.ts";
import type { Operator } from "./operator.ts";

/** An hourly rate at which no second costs a whole number of base units. */
export const ODD_RATE = 2_640_007n;

export const randomDigest = (): Hex => bytesToHex(crypto.getRandomValues(new Uint8Array(32)));

/** Orders a task on the chain alone, with one lease at each node and an hour prepaid. */
export async function orderTask(
  { market, address }: TestAccount,
  nodes: readonly Operator[],
  duration = 86_400,
): Promise<Hex> {
  const order = { specDigest: randomDigest(), label: randomDigest(), duration, prepaid: 3_600 };
  const taskId = taskIdOf(market.network.deployment, address, order);
  const quotes = nodes.map((node, index) => node.quote(taskId, ODD_RATE, { index, expiry: 2 ** 32 - 1 }));
  await market.createTask(order, await Promise.all(quotes));
  return taskId;
}

/** Extends a task's first lease. */
export async function extendTask(
  { market }: TestAccount,
  node: Operator,
  taskId: Hex,
  seconds: number,
): Promise<void> {
  const { endsAt = 0 } = (await market.lease(taskId)) ?? {};
  await market.extendLeases([
    { taskId, index: 0, extension: await node.extension(taskId, endsAt + seconds) },
  ]);
}
