import type { EarlierAttemptSave, StoredLeaseState } from "./lease-record.ts";

/**
 * A command that fails sooner than this counts toward the restart limit even if it wrote a checkpoint, unless it logged
 * new training steps.
 */
const SHORT_ATTEMPT_SECONDS = 60;

/** Why a lease's commands are restarted. */
export type RestartCause = "command-failed" | "worker-lost" | "worker-back";

/**
 * Returns the changes to a lease's state for a restart. The restart counts toward the limit (`strikes`) if the attempt
 * made no progress or its command failed quickly. Progress means a new checkpoint, or new output if a worker was lost
 * after running for a while.
 */
export function changesForRestart(
  facts: StoredLeaseState,
  at: number,
  cause: RestartCause,
): Partial<StoredLeaseState> {
  const { steps, attempt, attemptAt = at, strikes, checkpoint, resume, output, resumeOutput, pause } = facts;
  const hasCheckpoint = checkpoint !== undefined && checkpoint.digest !== resume;
  const hasOutput = output !== undefined && output.digest !== resumeOutput;
  const hasLasted = at - attemptAt >= SHORT_ATTEMPT_SECONDS;
  const mayFallBack = facts.fallbackAttempt === undefined || (cause !== "command-failed" && hasLasted);
  const isFine =
    cause === "command-failed"
      ? hasCheckpoint && (hasLasted || hasTrainingAdvanced(facts))
      : hasCheckpoint || (hasOutput && hasLasted);
  return {
    earlier: furthestAttemptSave(facts, at),
    steps: steps.filter((step) => step !== "started"),
    attempt: attempt + 1,
    restartedAt: at,
    ...(facts.fallback && mayFallBack && { trialAttempt: attempt + 1 }),
    strikes: isFine ? 0 : strikes + Number(cause !== "worker-back" && pause?.sentAt === undefined),
    ...(pause && { pause: undefined }),
    ...(checkpoint === undefined ? {} : { resume: checkpoint.digest }),
    ...(output === undefined ? {} : { resumeOutput: output.digest }),
  };
}

/**
 * Tells whether the newest attempt began and ended at later training steps than the previous one, and trained for most of
 * its time.
 */
function hasTrainingAdvanced({ attempts = [] }: StoredLeaseState): boolean {
  const { steps, from = 0, to = 0 } = attempts.at(-1) ?? {};
  const { first = -1, last = -1 } = attempts.at(-2)?.steps ?? {};
  return (
    steps !== undefined &&
    steps.first > first &&
    steps.last > last &&
    2 * (steps.lastAt - steps.firstAt) > to - from
  );
}

/**
 * Returns the saved files of the attempt that got furthest. They are retained because a restarted script may start over
 * and overwrite them.
 */
function furthestAttemptSave(facts: StoredLeaseState, at: number): EarlierAttemptSave | undefined {
  const { earlier, attempt, attemptAt = at, checkpoint, output, attempts = [], steps } = facts;
  if ((checkpoint ?? output) === undefined || !steps.includes("started")) return earlier;
  const step = attempts.find((one) => one.attempt === attempt)?.steps?.last;
  const ended = { attempt, checkpoint, output, step, seconds: at - attemptAt };
  if (earlier === undefined) return ended;
  const isFurther =
    earlier.step === undefined ? ended.seconds >= earlier.seconds : (step ?? -1) >= earlier.step;
  return isFurther ? ended : earlier;
}
