import type { RunOverview } from "@dekuper/client";
import type { Hex } from "viem";

/** An order that no page has worked on for longer goes on only after a click, in milliseconds. */
const LEFT_MS = 10 * 60_000;

/** Names a run in this browser. It stays the same from the click on Run to the end. */
export const idOf = ({ record, taskId }: RunOverview): Hex => record?.id ?? taskId;

/** Tells whether an order was left unfinished a while ago. */
export function isLeft({ record, tasks, supervisor }: RunOverview): boolean {
  if (record === undefined || record.isClosed || record.wishes.length > 0) return false;
  const triedAt = Math.max(record.createdAt, (record.retries.hire?.againAt ?? 0) * 1000);
  return tasks.length === 0 && supervisor === undefined && Date.now() - triedAt > LEFT_MS;
}

/** Tells whether a supervisor has work with a run. Earlier releases closed no record, so for their runs only the chain tells. */
export function isOpen({ record, isActive }: RunOverview): boolean {
  if (record === undefined || record.revision === 0) return isActive;
  return !record.isClosed || record.wishes.some(({ settledAt }) => settledAt === undefined);
}
