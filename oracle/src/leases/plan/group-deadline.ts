import type { ActiveLease } from "../../chain/leases.ts";
import type { LeaseRecord } from "../../storage/journal/leases.ts";

/**
 * Returns how long a member of a task with roles may still work. A plain run gets its whole time limit again with each
 * restart, as far as its lease lasts. A member keeps its first deadline, because the others keep theirs.
 * `now` is Unix time by the node's clock.
 */
export function secondsLeftInGroup(
  { envelope, startedAt }: Pick<LeaseRecord, "envelope" | "startedAt">,
  { extendedSeconds = 0 }: Pick<ActiveLease, "extendedSeconds">,
  now: number,
): number {
  if (envelope.group === undefined || startedAt === undefined) return Number.POSITIVE_INFINITY;
  return Math.ceil(startedAt + envelope.duration + extendedSeconds - now);
}
