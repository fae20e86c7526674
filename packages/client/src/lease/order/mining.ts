import { poll } from "../../base/polling.ts";
import type { Market } from "../../chain/market.ts";
import type { OrderedLease } from "../../model/run.ts";

/** Maximum difference between this machine's clock and the chain's, in seconds. */
const MAX_CLOCK_SKEW_SECONDS = 60;

/** Checks whether an order that is not on the chain yet can still be mined. `now` is the local Unix time. */
export function canBeMined(
  { orderBefore = Number.POSITIVE_INFINITY }: Partial<Pick<OrderedLease, "orderBefore">>,
  now: number,
): boolean {
  return now - MAX_CLOCK_SKEW_SECONDS <= orderBefore;
}

/** Tells whether an order was mined. Waits until an order that was just sent is either mined or expired. */
export async function wasOrdered(
  market: Pick<Market, "task" | "head">,
  lease: Pick<OrderedLease, "taskId" | "orderBefore"> | undefined,
  signal?: AbortSignal,
): Promise<boolean> {
  if (lease === undefined) return false;
  const look = async () => {
    // Read the time before the task. Otherwise an order that is mined between the two reads could be reported as expired.
    const { timestamp } = await market.head();
    if ((await market.task(lease.taskId)) !== undefined) return "mined";
    // On an idle chain, the latest block is old, but the next block will have the current time.
    return (timestamp > lease.orderBefore || !canBeMined(lease, Date.now() / 1000)) && "expired";
  };
  return (await poll(look, { everyMs: 1_000, signal })) === "mined";
}
