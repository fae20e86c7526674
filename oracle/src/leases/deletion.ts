import { KEPT_FETCHED_SECONDS, KEPT_SECONDS } from "@dekuper/protocol";
import type { LeaseRecord } from "../storage/journal/leases.ts";

/**
 * Returns the Unix time after which a lease's result and saved files are deleted, or the earliest possible such time if
 * the lease is still open. Returns undefined while its commands may still write files.
 */
export function deletionTimeOf({ closedAt, result, fetchedAt }: LeaseRecord): number | undefined {
  const overAt = closedAt === undefined ? result?.statement.endedAt : closedAt / 1000;
  if (overAt === undefined) return undefined;
  return Math.min(overAt + KEPT_SECONDS, (fetchedAt ?? Number.POSITIVE_INFINITY) + KEPT_FETCHED_SECONDS);
}
