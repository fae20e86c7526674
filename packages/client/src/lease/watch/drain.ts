import type { RunStatus } from "@dekuper/protocol";
import type { HiredLease } from "../../model/run.ts";

/** A run without a checkpoint stays until this long before the drain, in seconds. It may end by then, and would begin anew elsewhere. */
const LEAD_SECONDS = 1_800;

/** Tells whether to move a lease now, because its provider will end it before its time limit. `now` is Unix time. */
export function isMoveDue(
  { duration }: Pick<HiredLease, "duration">,
  status: RunStatus | undefined,
  now: number,
): boolean {
  const { drainAt, phase, pause, ended, checkpoint, startedAt = now, extendedSeconds = 0 } = status ?? {};
  if (drainAt === undefined || phase !== "running" || (pause ?? ended) !== undefined) return false;
  return (
    startedAt + duration + extendedSeconds > drainAt &&
    (checkpoint !== undefined || now >= drainAt - LEAD_SECONDS)
  );
}
