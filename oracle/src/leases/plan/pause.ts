import type { StopCause } from "../../storage/journal/leases.ts";
import type { ChainTimeSeconds, JournalFacts, ObservedLease } from "./facts.ts";
import { actionPlan, type Plan, stopPlan, waitPlan } from "./plan.ts";

/** Commands that are still running after this long are told to stop again, in case the daemon crashed before telling them. */
const PAUSE_RESEND_SECONDS = 10;

/** Decides the next action for a run that is paused to move to another provider. Returns undefined if the usual rules apply. */
export function planPause(
  { pause, attempt, savedAttempt, stopCause }: JournalFacts,
  lease: ObservedLease,
  cause: StopCause | undefined,
  now: ChainTimeSeconds,
): Plan | undefined {
  if (pause === undefined || stopCause !== undefined) return undefined;
  const isOver = now >= pause.until;
  const isRunning = lease.stage === "running" && lease.attempt === attempt;
  if (pause.sentAt === undefined)
    return isRunning && !isOver && cause === undefined ? actionPlan("pause") : undefined;
  // A command that saves on SIGTERM may exit with 0, which must not be mistaken for success.
  if (cause !== undefined) return stopPlan(cause);
  if (isRunning) return now < pause.sentAt + PAUSE_RESEND_SECONDS ? waitPlan("workers") : actionPlan("pause");
  if (savedAttempt !== attempt)
    return lease.stage === "ended" ? actionPlan(isOver ? "save" : "hold") : undefined;
  if (!isOver) return waitPlan("paused");
  return pause.isFinal === true ? stopPlan("moved") : actionPlan("restart");
}
