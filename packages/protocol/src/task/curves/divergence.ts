/**
 * The one rule for whether a training has diverged. The daemon applies it to a run's log and metrics files, and a sweep's
 * ranking to a trial's curves.
 *
 * A NaN in any term makes the total loss NaN, so a finite total proves the training healthy. Without a total, a term counts if
 * it was finite and no longer is, or if no loss is finite at all. A validation loss never counts, because an empty set makes it
 * NaN too.
 */

import type { Curves } from "./curves.ts";
import type { LoggedLoss } from "./losses.ts";
import { lossRoleOf } from "./metric-names.ts";

/** A single NaN may be an overflow that the gradient scaler has skipped. */
const DIVERGED_STEPS = 2;
/** Processes that share a log each print the same step. Without a counter, this many values may be of one step. */
const MAX_VALUES_PER_STEP = 16;
/** A loss that this many reports have not mentioned belongs to an earlier stage of the training. */
const FORGOTTEN_AFTER_REPORTS = 200;
const MAX_LOSSES = 256;

/** The losses of one log line, or of one step of a run's curves. */
export interface LossReport {
  readonly losses: readonly LoggedLoss[];
  /** The values of the line's counters, such as its epoch and its step. */
  readonly position: readonly number[];
  /** When it was logged, in seconds. */
  readonly at: number;
  /** `warning` is a line about a skipped batch, and `bar` a progress bar, which is redrawn at uneven steps. */
  readonly kind?: "warning" | "bar" | undefined;
}

/** Training steps in a row at which one loss was NaN or infinite. Times are those of the reports. */
export interface NonFiniteLosses {
  readonly steps: number;
  readonly since: number;
  readonly until: number;
  /** When this loss was last finite, if ever. */
  readonly finiteAt: number | undefined;
}

interface Streak extends NonFiniteLosses {
  readonly position: readonly number[];
  /** How far the counters have advanced between the last two steps. */
  readonly stride: number | undefined;
  readonly kind: LossReport["kind"];
  repeats: number;
}

interface TrackedLoss {
  readonly role: ReturnType<typeof lossRoleOf>;
  finiteAt?: number;
  streak?: Streak | undefined;
  /** The number of the last report that had it. */
  report: number;
}

export const isDiverged = (losses: Pick<NonFiniteLosses, "steps"> | undefined): boolean =>
  losses !== undefined && losses.steps >= DIVERGED_STEPS;

/** Follows the training losses of one process. */
export class LossJudge {
  /** How many reports have had a training loss. */
  reports = 0;
  /** When a training loss was last finite. */
  finiteAt: number | undefined;
  readonly #losses = new Map<string, TrackedLoss>();

  /** The longest streak that has not ended. Undefined while the training is healthy. */
  get nonFinite(): NonFiniteLosses | undefined {
    return [...this.#losses.values()]
      .flatMap(({ streak, report }) =>
        streak && this.reports - report < FORGOTTEN_AFTER_REPORTS ? [streak] : [],
      )
      .reduce<Streak | undefined>((most, one) => (one.steps > (most?.steps ?? 0) ? one : most), undefined);
  }

  /** Takes the next report. Returns false if it has no training loss. */
  add(report: LossReport): boolean {
    const own = report.losses.flatMap(({ name, value }) => {
      const loss = this.#track(name);
      return loss?.role === "total" || loss?.role === "term"
        ? { loss, hasValue: Number.isFinite(value) }
        : [];
    });
    if (own.length === 0) return false;
    this.reports++;
    const finite = own.filter(({ hasValue }) => hasValue).map(({ loss }) => loss);
    for (const { loss, hasValue } of own) {
      if (this.reports - loss.report > FORGOTTEN_AFTER_REPORTS) loss.streak = undefined;
      loss.report = this.reports;
      if (!hasValue) loss.streak = extended(loss, report);
    }
    if (finite.length > 0) this.#recover(finite, report);
    return true;
  }

  #recover(finite: readonly TrackedLoss[], { position, at }: LossReport): void {
    this.finiteAt = at;
    const hasTotal = finite.some(({ role }) => role === "total");
    for (const loss of this.#losses.values()) {
      const isOwn = finite.includes(loss);
      if (isOwn) loss.finiteAt = at;
      if (loss.streak === undefined) continue;
      // A closing summary, such as a mean that leaves NaN out, has no counter and is no recovery.
      const isStep = position.length > 0 || (isOwn && loss.streak.position.length === 0);
      const isOutweighed = loss.role === "term" && (hasTotal || loss.finiteAt === undefined);
      if (isOutweighed || (isStep && (isOwn || hasTotal))) loss.streak = undefined;
    }
  }

  #track(name: string): TrackedLoss | undefined {
    if (!this.#losses.has(name) && this.#losses.size < MAX_LOSSES)
      this.#losses.set(name, { role: lossRoleOf(name), report: this.reports });
    return this.#losses.get(name);
  }
}

function extended({ streak, finiteAt }: TrackedLoss, { position, at, kind }: LossReport): Streak {
  const first = { steps: 1, since: at, until: at, finiteAt, position, stride: undefined, kind, repeats: 0 };
  if (streak === undefined) return first;
  if (kind === "warning" && streak.kind !== "warning") return streak;
  const hasCounter = position.length > 0;
  const isSameStep =
    position.join() === streak.position.join() &&
    (hasCounter || (at < streak.until + 1 && ++streak.repeats < MAX_VALUES_PER_STEP));
  if (isSameStep) return streak;
  const stride = sumOf(position) - sumOf(streak.position);
  // A script that mentions its loss only when it skips a batch does so at uneven steps.
  const isKnown = finiteAt !== undefined || !hasCounter || streak.steps > DIVERGED_STEPS;
  const isRegular = kind === "bar" || (kind === undefined && isKnown);
  const isInRow = isRegular || (hasCounter && stride === streak.stride);
  return { ...first, stride, ...(isInRow && { steps: streak.steps + 1, since: streak.since }) };
}

const sumOf = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0);

/** Tells whether a run's curves end in a diverged training. They may be `thinned`. */
export function haveCurvesDiverged(curves: Curves): boolean {
  // A single point is a summary, such as the mean that Hugging Face Trainer logs at the end.
  const series = [...curves].flatMap(([name, own]) =>
    own.length > 1 ? { name, own, role: lossRoleOf(name) } : [],
  );
  // The curves of a log without steps are numbered one by one, so only the longest total reaches the end.
  const endOf = ({ own }: (typeof series)[number]): number => own.at(-1)?.step ?? 0;
  const end = Math.max(...series.filter(({ role }) => role === "total").map(endOf));
  const points = series
    .filter((one) => one.role === "term" || (one.role === "total" && endOf(one) === end))
    .flatMap(({ name, own }) => {
      const lastFinite = own.findLastIndex(({ value }) => Number.isFinite(value));
      return own.slice(Math.max(0, lastFinite)).map((point) => ({ ...point, name }));
    });
  const judge = new LossJudge();
  const steps = Map.groupBy(points, ({ step }) => step);
  for (const [step, losses] of [...steps].sort(([one], [other]) => one - other))
    judge.add({ losses, position: [step], at: step, kind: "bar" });
  return isDiverged(judge.nonFinite);
}
