/** A number of steps and the time that they took. */
export interface Interval {
  readonly steps: number;
  readonly seconds: number;
}

interface Sample {
  /** When the first of the steps that this sample merges arrived. */
  readonly openedAt: number;
  at: number;
  done: number;
  /** The longest wait for one of those steps, in seconds. */
  gap: number;
}

/** Samples lie a share of the elapsed time apart. The minimum merges a burst of buffered lines into one sample. */
const SPACING = { share: 1 / 30, minSeconds: 2, maxSeconds: 600 } as const;
/** At the widest spacing, this covers a day. */
const MAX_SAMPLES = 144;
const MIN_MEASURED_SECONDS = 10;
/** The pace has changed if this many intervals in a row differ from the recent ones by this factor. */
const PACE_CHANGE = { intervals: 3, factor: 1.2 } as const;
/** An interval that is this many times slower than the recent ones contains a pause. */
const PAUSE_FACTOR = 3;

/** Measures how fast a counter advances, in constant memory. Times are in Unix seconds. */
export class StepTimer {
  firstAt = 0;
  lastAt = 0;
  private readonly samples: Sample[] = [];

  /** Records more steps. The first call only starts the clock, because its steps may include compiling or a resume's jump. */
  add(steps: number, at: number): void {
    const last = this.samples.at(-1);
    if (last === undefined) this.firstAt = this.lastAt = at;
    const [done, gap] = [(last?.done ?? 0) + steps, at - this.lastAt];
    this.lastAt = at;
    const spacing = Math.min(SPACING.maxSeconds, Math.max(SPACING.minSeconds, this.span * SPACING.share));
    if (last !== undefined && at - last.openedAt < spacing)
      Object.assign(last, { at, done, gap: Math.max(gap, last.gap) });
    else if (this.samples.push({ openedAt: at, at, done, gap }) > MAX_SAMPLES) this.samples.shift();
  }

  get span(): number {
    return this.lastAt - this.firstAt;
  }

  get longestGap(): number {
    return Math.max(0, ...this.samples.map(({ gap }) => gap));
  }

  /** Sums up the time since the pace last changed. Pauses count if they recur, as those for evaluation and saving do. */
  measure(): Interval | undefined {
    const intervals = this.samples.flatMap(({ at, done }, index) => {
      const before = this.samples[index - 1];
      return before && at > before.at ? { steps: done - before.done, seconds: at - before.at } : [];
    });
    if (intervals.length < 2 || this.span < MIN_MEASURED_SECONDS) return undefined;
    const paces = intervals.map(secondsPerStep);
    const recent = median(paces.slice(1 - 2 * PACE_CHANGE.intervals));
    const lastBeforeChange = paces.findLastIndex((_, index) => {
      if (index + 1 < PACE_CHANGE.intervals) return false;
      const row = paces.slice(index + 1 - PACE_CHANGE.intervals, index + 1);
      return Math.min(...row) > recent * PACE_CHANGE.factor || Math.max(...row) < recent / PACE_CHANGE.factor;
    });
    const current = intervals.slice(lastBeforeChange + 1);
    const unpaused = current.filter((interval) => secondsPerStep(interval) <= PAUSE_FACTOR * recent);
    return (unpaused.length === current.length - 1 ? unpaused : current).reduce(
      (sum, { steps, seconds }) => ({ steps: sum.steps + steps, seconds: sum.seconds + seconds }),
      { steps: 0, seconds: 0 },
    );
  }
}

export const secondsPerStep = ({ steps, seconds }: Interval): number => seconds / steps;

const median = (values: readonly number[]): number =>
  values.toSorted((one, other) => one - other)[(values.length - 1) >> 1] ?? 0;
