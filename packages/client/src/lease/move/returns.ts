/** Decides when a run may go back to the provider that failed it. In a lab, that may be the only one that fits. */

import { leaseAt, leaseHistoryAt, type Run } from "../../model/run.ts";

/** Each failed lease may be billed, so a provider that keeps failing gets no more than this many further tries. */
export const MAX_RETURNS = 3;
const FIRST_PAUSE_SECONDS = 30;

/** Returns for how many seconds after a site's lease has failed its provider is avoided. Undefined means for good. */
export function returnPauseOf(
  run: Pick<Run, "taskId" | "leases" | "former">,
  site: number,
): number | undefined {
  const { node } = leaseAt(run, site);
  const failures = leaseHistoryAt(run, site).filter((lease) => lease.node === node && !lease.isMoved).length;
  return failures > MAX_RETURNS ? undefined : FIRST_PAUSE_SECONDS * 2 ** (failures - 1);
}
