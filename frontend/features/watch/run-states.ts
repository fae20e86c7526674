import type { RunOverview } from "@dekuper/client";
import type { Hex } from "viem";

/** An order that no tab has worked on for this many milliseconds resumes only after the user clicks. */
const ABANDONED_AFTER_MS = 10 * 60_000;

/** Returns a run's id in this browser, which stays the same from the click on Run until the run ends. */
export const idOf = ({ record, taskId }: RunOverview): Hex => record?.id ?? taskId;

/** Tells whether an order was left unfinished a while ago. */
export function isAbandonedOrder({ record, tasks, supervisor }: RunOverview): boolean {
  if (record === undefined || record.isClosed || record.wishes.length > 0) return false;
  const triedAt = Math.max(record.createdAt, (record.retries.hire?.againAt ?? 0) * 1000);
  return tasks.length === 0 && supervisor === undefined && Date.now() - triedAt > ABANDONED_AFTER_MS;
}

/** Tells whether a run still needs a supervisor. Earlier releases never closed a record, so for their runs the chain decides. */
export function needsSupervisor({ record, isActive }: RunOverview): boolean {
  if (record === undefined || record.revision === 0) return isActive;
  return !record.isClosed || record.wishes.some(({ settledAt }) => settledAt === undefined);
}
