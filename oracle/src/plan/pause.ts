import type { StopCause } from "../journal/leases.ts";
import type { RecordFacts, Seconds, SeenLease } from "./facts.ts";
import { act, type Plan, stop, wait } from "./plan.ts";

/** Commands that are still running after this long are told to stop again, in case the daemon crashed before telling them. */
const AGAIN_SECONDS = 10;

/** Decides the next action for a run that is paused to move to another provider. Returns undefined if the usual rules apply. */
export function planPause(
  { pause, attempt, savedAttempt, stopCause }: RecordFacts,
  lease: SeenLease,
  cause: StopCause | undefined,
  now: Seconds,
): Plan | undefined {
  if (pause === undefined || stopCause !== undefined) return undefined;
  const isOver = now >= pause.until;
  const isRunning = lease.stage === "running" && lease.attempt === attempt;
  if (pause.sentAt === undefined)
    return isRunning && !isOver && cause === undefined ? act("pause") : undefined;
  // A command that saves on SIGTERM may exit with 0, which must not be mistaken for success.
  if (cause !== undefined) return stop(cause);
  if (isRunning) return now < pause.sentAt + AGAIN_SECONDS ? wait("workers") : act("pause");
  if (savedAttempt !== attempt) return lease.stage === "ended" ? act(isOver ? "save" : "hold") : undefined;
  if (!isOver) return wait("paused");
  return pause.isFinal === true ? stop("moved") : act("restart");
}
