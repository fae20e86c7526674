import {
  type AttemptTime,
  formatSeconds,
  isStepOverdue,
  MIN_SECONDS,
  type RunStatus,
} from "@dekuper/protocol";
import type { RunSummary } from "../../chain/runs.ts";
import { type LeaseProgress, leaseHistoryAt, type Run, type RunRef } from "../../model/run.ts";

/** The categories of paid time, with their display labels. */
const TIME_CATEGORIES = {
  steps: "new steps",
  starting: "starting",
  restarts: "restarts",
  repeated: "repeated steps",
  moving: "moving",
  stalled: "waiting between steps",
  ending: "ending",
  minimum: "left of the minimum minute",
  silent: "no word from the provider",
} as const;
type TimeCategory = keyof typeof TIME_CATEGORIES;

/** How much of a run's paid time was spent on new training steps. */
export interface Goodput {
  /** From 0 to 1. */
  readonly share: number;
  /** The paid seconds of all providers, by category. */
  readonly seconds: Readonly<Record<TimeCategory, number>>;
  /** False if the log shows no increasing step numbers. `steps` then counts all the time in which the command ran. */
  readonly hasSteps: boolean;
}

/** The period for which a lease was billed, in Unix seconds. */
interface LeasePeriod {
  readonly from: number;
  readonly to: number;
  readonly isMoved: boolean;
  readonly hasSucceeded: boolean;
  readonly progress: LeaseProgress | undefined;
}

/** A running command counts as stalled once its log has shown no new step for this long. */
const STALLED_SECONDS = 120;

/**
 * Splits a run's paid time into categories, based on unverified reports from its providers. `tasks` are the run's orders
 * on the chain, `statuses` is indexed by site, and `now` is a Unix time.
 *
 * Returns undefined if no provider has reported an attempt, if nothing is known about one of the current providers, or if
 * the run reuses a kept machine.
 */
export function goodputOf(from: {
  readonly run: RunRef & Pick<Run, "former" | "rerun">;
  readonly tasks: readonly RunSummary[];
  readonly statuses: readonly (RunStatus | undefined)[];
  readonly now: number;
}): Goodput | undefined {
  const { run, tasks, statuses, now } = from;
  const unplaced = new Map(
    tasks.flatMap(({ orderedAt, leases }) =>
      leases.map(
        ({ taskId, index, endedAt = now }) =>
          [`${taskId}/${index}`, { from: orderedAt, to: Math.max(orderedAt, endedAt) }] as const,
      ),
    ),
  );
  const sites = run.leases.map((current, site) =>
    leaseHistoryAt(run, site).flatMap((lease): LeasePeriod[] => {
      const name = `${lease.taskId}/${lease.index}` as const;
      const paid = unplaced.get(name);
      unplaced.delete(name);
      const attempts = lease === current ? statuses[site]?.attempts : undefined;
      const isStarting = lease === current && statuses[site]?.attempt === 0;
      const progress =
        attempts || isStarting ? { attempts: attempts ?? [], at: Number.POSITIVE_INFINITY } : lease.progress;
      const hasSucceeded = lease === current && statuses[site]?.result?.statement.outcome === "Success";
      return paid === undefined ? [] : [{ ...paid, isMoved: lease.isMoved === true, hasSucceeded, progress }];
    }),
  );
  if (sites.some((tenures, site) => (statuses[site] ?? tenures.at(-1)?.progress) === undefined))
    return undefined;
  const attempts = sites.flat().flatMap(attemptsOf);
  if (attempts.length === 0 || run.rerun || statuses.some((status) => status?.round !== undefined))
    return undefined;
  const seconds = Object.fromEntries(Object.keys(TIME_CATEGORIES).map((use) => [use, 0])) as Record<
    TimeCategory,
    number
  >;
  for (const tenures of sites) for (const [use, time] of categorizeTime(tenures)) seconds[use] += time;
  for (const { from, to } of unplaced.values()) seconds.moving += to - from; // a cancelled move
  const paid = Object.values(seconds).reduce((sum, time) => sum + time);
  return {
    share: paid === 0 ? 0 : seconds.steps / paid,
    seconds,
    hasSteps: attempts.some(({ steps }) => steps !== undefined),
  };
}

const attemptsOf = ({ progress }: LeasePeriod): readonly AttemptTime[] => progress?.attempts ?? [];

/** Assigns each paid second of one site to exactly one category, even if the providers' clocks are wrong. */
function* categorizeTime(tenures: readonly LeasePeriod[]): Generator<readonly [TimeCategory, number]> {
  const all = tenures.flatMap(attemptsOf);
  const hasSteps = all.some(({ steps }) => steps !== undefined);
  for (const [number, tenure] of tenures.entries()) {
    let at = tenure.from;
    const until = (time: number): number => {
      const seconds = Math.max(0, Math.min(time, tenure.to) - at);
      at += seconds;
      return seconds;
    };
    const knownAt = tenure.progress?.at ?? 0;
    let waiting: TimeCategory =
      number === 0 ? "starting" : tenures[number - 1]?.isMoved ? "moving" : "restarts";
    const [oldest] = attemptsOf(tenure);
    if (oldest !== undefined && oldest.attempt > 1) yield ["silent", until(oldest.from)];
    for (const attempt of attemptsOf(tenure)) {
      const { steps, to = Math.min(knownAt, tenure.to) } = attempt;
      if (hasSteps && steps === undefined) continue;
      const isOpen = attempt.to === undefined && knownAt >= tenure.to;
      const { firstAt = attempt.from, lastAt = to, stalled: stalls = 0 } = steps ?? {};
      yield [waiting, until(firstAt)];
      const span = until(isOpen && to < lastAt + STALLED_SECONDS ? to : lastAt);
      const stalled = Math.min(span, stalls);
      const repeated = Math.round(
        (span - stalled) * repeatedShare(attempt, all.slice(all.indexOf(attempt) + 1)),
      );
      yield* [
        ["steps", span - stalled - repeated],
        ["repeated", repeated],
        ["stalled", stalled + (isOpen || hasHung(attempt, to, tenure) ? until(to) : 0)],
      ];
      waiting = attempt === all.at(-1) && tenure === tenures.at(-1) ? "ending" : "restarts";
    }
    // A lease that was billed for exactly the minimum minute ended within that minute.
    const commandsEnd = attemptsOf(tenure).at(-1)?.to;
    if (waiting === "ending" && commandsEnd !== undefined && tenure.to === tenure.from + MIN_SECONDS)
      yield* [
        ["ending", until(commandsEnd)],
        ["minimum", until(tenure.to)],
      ];
    if (tenure.isMoved) yield ["moving", until(tenure.to)];
    yield* [
      [waiting, until(knownAt)],
      ["silent", until(tenure.to)],
    ];
  }
}

/** Tells whether the time between an attempt's last step and its `end` was a hang, rather than its final save or evaluation. */
function hasHung(attempt: AttemptTime, end: number, tenure: LeasePeriod): boolean {
  const { steps, pace, restart } = attempt;
  if (steps === undefined) return false;
  if (restart?.cause === "stuck") return true;
  const hasSaved = attempt === attemptsOf(tenure).at(-1) && (tenure.hasSucceeded || tenure.isMoved);
  const isTrained = pace?.total !== undefined && !pace.isPerEpoch && pace.step >= pace.total;
  const silence = end - steps.lastAt;
  return !hasSaved && !isTrained && silence >= STALLED_SECONDS && (!pace || isStepOverdue(pace, silence));
}

/** Returns the fraction of an attempt's steps that later attempts repeated. */
function repeatedShare({ steps }: AttemptTime, later: readonly AttemptTime[]): number {
  if (steps === undefined || steps.last <= steps.first) return 0;
  const again = Math.min(...later.flatMap((attempt) => attempt.steps?.first ?? []));
  return Math.min(1, Math.max(0, (steps.last - again) / (steps.last - steps.first)));
}

/** Formats the goodput, and lists where the rest of the time went, largest category first. */
export function describeGoodput({ share, seconds, hasSteps }: Goodput): {
  readonly share: string;
  readonly rest: readonly (readonly [use: string, time: string])[];
} {
  const percent = `${Math.floor(100 * share)} % of the paid time`;
  const uses = (Object.keys(TIME_CATEGORIES) as TimeCategory[]).filter(
    (use) => use !== "steps" && seconds[use] >= 1,
  );
  return {
    share: hasSteps ? `${percent} made new steps` : `${percent} ran the command; its log names no steps`,
    rest: uses
      .sort((one, other) => seconds[other] - seconds[one])
      .map((use) => [TIME_CATEGORIES[use], formatSeconds(Math.round(seconds[use]))]),
  };
}
