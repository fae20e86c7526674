/**
 * Decides what happens to the copy that is in progress when the commands end. The consumer pays until the last copy is
 * complete, so an earlier one is interrupted, unless the run may still need it.
 */

import type { LeaseObservation } from "../../cluster/driver.ts";
import type { LeaseRecord, SnapshotKind } from "../../storage/journal/leases.ts";

/** Tells whether the pods may vanish before a whole copy is done. The one in progress then has the best chance to finish. */
export function isEvictionNear(
  { stopCause }: Pick<LeaseRecord, "stopCause">,
  { isPreempted, terminating, end }: Pick<LeaseObservation, "isPreempted" | "terminating" | "end">,
): boolean {
  const isReclaimed = stopCause === "preempted" || stopCause === "drained" || stopCause === "disk-full";
  return isReclaimed || terminating || isPreempted === true || end?.isEvicted === true;
}

/**
 * Tells whether a last snapshot of this kind supersedes earlier ones. After any other kind, the copy in progress holds the
 * save that a restart would resume from or fall back to.
 */
export const supersedesEarlierCopies = (kind: SnapshotKind | undefined): boolean =>
  kind === "end" || kind === "commit" || kind === "preferred";
