/**
 * Tracks a run's training progress across restarts, using the step numbers that providers find in its log. This reveals a
 * script that starts from scratch instead of loading its checkpoint.
 */
import { type AttemptTime, FROM_SCRATCH_FRACTION, type Reached, type RunStatus } from "@dekuper/protocol";
import { firstOrderOf, type KnownRun, type LeaseProgress, leaseHistoryAt, type OrderedLease } from "./run.ts";

/** Returns the latest training step in a lease's log. */
export const lastStepOf = (attempts: readonly AttemptTime[] = []): number | undefined =>
  attempts.findLast(({ steps }) => steps !== undefined)?.steps?.last;

/** Returns a lease's progress at its last save. `before` is the progress of the saved state that it started from. */
export function savedProgressOf(progress: LeaseProgress | undefined, before?: Reached): Reached | undefined {
  if (progress === undefined) return before;
  const { attempts, at } = progress;
  const step = lastStepOf(attempts) ?? before?.step;
  const seconds = Math.max(0, before?.seconds ?? 0, ...attempts.map(({ from, to = at }) => to - from));
  const { total } = attempts.findLast(({ steps }) => steps !== undefined)?.pace ?? before ?? {};
  return { ...(step !== undefined && { step }), ...(total !== undefined && { total }), seconds };
}

/**
 * Tells whether the backup that a site retains from before its latest attempt is no longer worth mentioning, because
 * training resumed from it. If the log has no steps, this is true only for the state that the run was resumed from, since
 * the earlier run has that too.
 */
export function isEarlierSaveSuperseded(
  run: KnownRun,
  site: number,
  status: Pick<RunStatus, "attempts" | "earlier">,
): boolean {
  const { attempts, earlier } = status;
  if (earlier?.step !== undefined && attempts?.at(-1)?.steps)
    return detectProgressReset(run, site, status) === undefined;
  return earlier?.attempt === 0 && run.leases[site]?.taskId === firstOrderOf(run);
}

/** An attempt that lasts this long has presumably loaded its save, even if its log has no steps. */
const LOADING_SECONDS = 600;

/** An attempt that started with saved files, and soon ended without a training step. */
export interface BriefRestart {
  /** When it began, in Unix time by the provider's clock. */
  readonly from: number;
  /** True if the run has never got further since it was resumed. */
  readonly isSinceResume: boolean;
}

/** Describes the last of a lease's attempts, if that was a brief restart. `at` is the Unix time of the run's end. */
export function briefRestartOf(
  { attempts, at }: LeaseProgress,
  { isResumed, hasMoved }: { readonly isResumed: boolean; readonly hasMoved: boolean },
): BriefRestart | undefined {
  const isBrief = ({ from, to = at, steps }: AttemptTime): boolean =>
    to - from < LOADING_SECONDS && !(steps && steps.last > steps.first);
  const last = attempts.at(-1);
  if (last === undefined || !isBrief(last) || !(isResumed || hasMoved || attempts.length > 1))
    return undefined;
  // Times are whole seconds, so the attempt before may still have saved in the second in which this one began.
  const from = Math.max(last.from, (attempts.at(-2)?.to ?? 0) + 1);
  return { from, isSinceResume: isResumed && !hasMoved && attempts.every(isBrief) };
}

/** An attempt that started over instead of loading the saved state. */
export interface ProgressReset {
  /** The attempt's first step. */
  readonly first: number;
  /** The highest step reached before the attempt. */
  readonly reached: number;
}

/** Detects that a site's latest attempt started from scratch, and has not yet passed the step reached before. */
export function detectProgressReset(
  run: KnownRun,
  site: number,
  { attempt, attempts = [], earlier }: Pick<RunStatus, "attempts" | "earlier"> & { attempt?: number },
): ProgressReset | undefined {
  const { steps } = attempts.at(-1) ?? {};
  if (steps === undefined) return undefined;
  const former = leaseHistoryAt(run, site).slice(0, -1);
  const before = [...former.flatMap(({ progress }) => progress?.attempts ?? []), ...attempts.slice(0, -1)];
  const given = (run.leases[site] as Partial<OrderedLease> | undefined)?.reached;
  const reached = Math.max(
    // Until the next attempt starts, the backup made for a restart is from the latest attempt itself, so ignore it.
    (earlier?.attempt !== attempt && earlier?.step) || 0,
    given?.step ?? 0,
    ...before.map(({ steps }) => steps?.last ?? 0),
  );
  // A script that logs only every hundredth step appears to start at 100, so also compare with the run's very first step.
  const [oldest] = before;
  const isFresh = run.spec !== undefined && run.spec.after === undefined;
  const isFirst =
    isFresh && oldest?.attempt === 1 && (former.length === 0 || former[0]?.progress !== undefined);
  const beginning = Math.max(1, reached * FROM_SCRATCH_FRACTION, (isFirst && oldest.steps?.first) || 0);
  const { first, last } = steps;
  return first <= beginning && first < reached && last <= reached ? { first, reached } : undefined;
}
