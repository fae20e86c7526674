import type { AttemptTime, Reached } from "@dekuper/protocol";
import { FROM_SCRATCH_FRACTION } from "@dekuper/protocol";

/** The first steps are slow, so their pace is no forecast. */
const MIN_MEASURED_SECONDS = 60;
/** The forecast must miss the time limit by this factor. */
const FORECAST_MARGIN = 1.25;

/** A restart from scratch that has cost a run its chance to finish. */
export interface LostFinish {
  readonly reached: number;
  readonly total: number;
}

/**
 * Finds out whether the latest attempt began again, and for that reason cannot finish in `secondsLeft`. `given` is how far the
 * run had got before this lease. A script that loads its save and counts only the remaining steps has another total, and a
 * run that was never going to finish, or has caught up, is left alone.
 */
export function findLostFinish(
  attempts: readonly AttemptTime[],
  given: Reached | undefined,
  secondsLeft: number,
): LostFinish | undefined {
  const { steps, pace } = attempts.at(-1) ?? {};
  if (steps === undefined || pace?.total === undefined) return undefined;
  const { first, firstAt, last, lastAt } = steps;
  const { total } = pace;
  // Two readers with different rules must agree on which counter is the training step.
  if (pace.isPerEpoch || pace.step !== last || lastAt - firstAt < MIN_MEASURED_SECONDS) return undefined;
  const earlier = attempts.slice(0, -1).filter((one) => one.pace?.total === total);
  const reached = Math.max(
    (given?.total === total && given.step) || 0,
    ...earlier.map((one) => one.steps?.last ?? 0),
  );
  if (first > Math.max(1, reached * FROM_SCRATCH_FRACTION) || last >= reached || reached >= total)
    return undefined;
  const secondsPerStep = Math.min(
    pace.secondsPerStep,
    ...earlier.flatMap((one) => one.pace?.secondsPerStep ?? []),
  );
  const secondsFrom = (step: number): number => (total - step) * secondsPerStep;
  const hadTime = secondsFrom(reached) <= secondsLeft + (lastAt - firstAt);
  return hadTime && secondsFrom(last) > FORECAST_MARGIN * secondsLeft ? { reached, total } : undefined;
}
