/** Reads which results a lease's digest stands for, from the transaction that ended the lease. */

import { type Digest, decodeResultList, MIN_SECONDS } from "@dekuper/protocol";
import { isRpcRefusal } from "./errors.ts";
import { eventTopic, type MarketEvent } from "./events.ts";
import { readLogsSince } from "./explorer/log-pages.ts";
import type { ChainAccess } from "./logs.ts";
import type { LeaseSummary } from "./runs.ts";

/** Returns the digests of a completed lease's results, or undefined if the RPC does not serve that transaction. */
export async function readResultList(
  access: ChainAccess,
  { taskId, index, result, endedAt = 0 }: LeaseSummary,
): Promise<readonly Digest[] | undefined> {
  if (result === undefined) return [];
  const summarize = (events: readonly MarketEvent[]): MarketEvent | undefined =>
    events.find((event) => event.name === "LeaseCompleted" && event.args.index === BigInt(index));
  let page = await readLogsSince(access, {
    filter: [eventTopic("LeaseCompleted"), taskId],
    since: endedAt - MIN_SECONDS, // a lease that is completed in its first minute ends with that minute
    isDone: (events) => summarize(events) !== undefined,
    summarize,
  });
  while (page.value === undefined && page.more !== undefined) page = await page.more();
  if (page.value === undefined) return undefined;
  // Unlike a lookup by hash, a block needs no index, which nodes keep only for recent transactions.
  const block = await access.client
    .getBlock({ blockNumber: page.value.block, includeTransactions: true })
    .catch((error: unknown) => (isRpcRefusal(error) ? undefined : Promise.reject(error)));
  const sent = block?.transactions.find(({ hash }) => hash === page.value?.transaction);
  return sent && (decodeResultList(sent.input, result) ?? [result]);
}
