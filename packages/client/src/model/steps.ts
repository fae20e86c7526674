/** How far a run has come over its starts, by the steps that its providers find in its log. */
import type { AttemptTime, Reached, RunStatus } from "@dekuper/protocol";
import { type KnownRun, type LeaseProgress, leasesAt, type OrderedLease } from "./run.ts";

/** A start within this share of the steps that were made before counts as one from the beginning. */
const BEGINNING = 1 / 10;

/** Returns the newest step that a lease's log names. */
export const lastStepOf = (attempts: readonly AttemptTime[] = []): number | undefined =>
  attempts.findLast(({ steps }) => steps !== undefined)?.steps?.last;

/** Returns how far a lease had come with its last save. `before`: with the save that it was started from. */
export function reachedBy(progress: LeaseProgress | undefined, before?: Reached): Reached | undefined {
  if (progress === undefined) return before;
  const { attempts, at } = progress;
  const step = lastStepOf(attempts) ?? before?.step;
  const seconds = Math.max(0, before?.seconds ?? 0, ...attempts.map(({ from, to = at }) => to - from));
  return { ...(step !== undefined && { step }), seconds };
}

/**
 * Tells whether nobody needs to hear of the save that a site keeps from before its newest start: the steps have gone on from it. If the
 * log names none, that holds for the save that a run was resumed from, which the earlier run has too.
 */
export function isEarlierPassed(
  run: KnownRun,
  site: number,
  status: Pick<RunStatus, "attempts" | "earlier">,
): boolean {
  const { attempts, earlier } = status;
  if (earlier?.step !== undefined && attempts?.at(-1)?.steps)
    return setbackOf(run, site, status) === undefined;
  return earlier?.attempt === 0 && run.leases[site]?.taskId === run.taskId;
}

/** A start that has not loaded what was saved before it. */
export interface Setback {
  /** The first step of that start. */
  readonly first: number;
  /** The highest step before it. */
  readonly reached: number;
}

/** Tells whether the steps of a site's newest start have begun again, and are still behind. */
export function setbackOf(
  run: KnownRun,
  site: number,
  { attempt, attempts = [], earlier }: Pick<RunStatus, "attempts" | "earlier"> & { attempt?: number },
): Setback | undefined {
  const { steps } = attempts.at(-1) ?? {};
  if (steps === undefined) return undefined;
  const former = leasesAt(run, site).slice(0, -1);
  const before = [...former.flatMap(({ progress }) => progress?.attempts ?? []), ...attempts.slice(0, -1)];
  const given = (run.leases[site] as Partial<OrderedLease> | undefined)?.reached;
  const reached = Math.max(
    // Until the next start, the save that a restart has set aside is the newest start's own.
    (earlier?.attempt !== attempt && earlier?.step) || 0,
    given?.step ?? 0,
    ...before.map(({ steps }) => steps?.last ?? 0),
  );
  // A script that prints only every hundredth step begins at 100.
  const [oldest] = before;
  const isFresh = run.spec !== undefined && run.spec.after === undefined;
  const isFirst =
    isFresh && oldest?.attempt === 1 && (former.length === 0 || former[0]?.progress !== undefined);
  const beginning = Math.max(1, reached * BEGINNING, (isFirst && oldest.steps?.first) || 0);
  const { first, last } = steps;
  return first <= beginning && first < reached && last <= reached ? { first, reached } : undefined;
}
