/**
 * Finds the counter of a log's main loop, and times it. Logs have no timestamps, so only the daemon can do this.
 *
 * Snapshots, restarts and goodput rely on the stricter `TrainingStepReader`, so a wrong guess here cannot affect anybody's
 * saved work.
 */

import type { AttemptTime } from "@dekuper/protocol";
import { tokenizeLogLine } from "@dekuper/protocol";
import { LogCounter } from "./log-counter.ts";
import { LogLineSplitter } from "./log-lines.ts";
import { secondsPerStep } from "./step-timer.ts";

type AttemptPace = NonNullable<AttemptTime["pace"]>;

interface Candidate {
  readonly counter: LogCounter;
  readonly pace: AttemptPace;
  /** How long its loop takes from start to end, as far as that is known. */
  readonly seconds: number;
}

const MAX_COUNTERS = 32;
const MAX_PARSED_LENGTH = 400;
/** Matches a loss, or any number with three decimals that is neither a time of day nor followed by a unit. */
const METRIC_PATTERN =
  /loss\w*\W{1,6}(?:\d|nan)|(?<![\w.]|\d:)\d{1,4}\.\d{3,}(?![\d.]| ?(?:m?s|sec\w*|it|[kmg]i?b)\b)/;
/** An unfinished loop counts as abandoned once it has been silent for this many times as long as it ran. */
const ABANDONED_FACTOR = 10;

/** Measures the pace of one attempt from its log. */
export class PaceReader {
  private readonly splitter = new LogLineSplitter();
  /** Ordered by their last appearance. */
  private readonly counters = new Map<string, LogCounter>();
  private readonly recorded: AttemptPace | undefined;
  private epoch: LogCounter | undefined;
  private metricLines = 0;
  private readAt = 0;

  /** `recorded` is the attempt's pace from before a restart of the daemon. */
  constructor(recorded?: AttemptPace) {
    this.recorded = recorded;
  }

  /** Parses the next bytes of the log. `at` is when they arrived, in fractional Unix seconds. */
  read(bytes: Uint8Array, at: number): void {
    this.readAt = Math.max(this.readAt, at);
    for (const line of this.splitter.split(bytes)) if (/\d/.test(line)) this.readLine(line);
  }

  /** The main loop is the one that takes longest. Of the counters that advance along with it, the most telling one wins. */
  get pace(): AttemptPace | undefined {
    const all = [...this.counters.values()].flatMap((counter) => this.candidateOf(counter) ?? []);
    const training = all.filter(({ counter }) => counter.hasMetrics || counter.kind === "step");
    const [longest] = (training.length > 0 ? training : all).toSorted(
      (one, other) => other.seconds - one.seconds,
    );
    if (longest === undefined) return this.recorded;
    const concurrent = all.filter(({ counter }) => runsAlongWith(counter, longest.counter));
    return concurrent.sort(mostTellingFirst)[0]?.pace;
  }

  private readLine(line: string): void {
    const { text, counters: readings, bar } = tokenizeLogLine(line.slice(0, MAX_PARSED_LENGTH));
    const [hasMetric, isBar] = [METRIC_PATTERN.test(text), bar !== undefined];
    if (hasMetric && readings.every(({ total }) => total === undefined)) this.metricLines++;
    let leading: LogCounter | undefined;
    const epochFirst = readings.toSorted(
      (one, other) => Number(other.kind === "epoch") - Number(one.kind === "epoch"),
    );
    for (const reading of epochFirst) {
      const outer = reading.kind === "epoch" ? undefined : (leading ?? this.epoch);
      const context = { at: this.readAt, isBar, hasMetric, metricLines: this.metricLines, outer };
      const key = `${reading.kind === "epoch" ? "" : `${reading.label} `}${reading.total}`;
      const counter = this.counters.get(key) ?? new LogCounter(reading, context);
      counter.observe(reading.value, context);
      this.remember(key, counter);
      if (reading.kind === "epoch") this.epoch = counter;
      else if (reading.total !== undefined) leading = counter;
    }
  }

  /** At the limit, it evicts the shortest-lived of the counters that have not appeared lately. */
  private remember(key: string, counter: LogCounter): void {
    this.counters.delete(key);
    if (this.counters.set(key, counter).size <= MAX_COUNTERS) return;
    const [evicted] = [...this.counters]
      .slice(0, MAX_COUNTERS / 2)
      .reduce((least, one) => (one[1].timer.span < least[1].timer.span ? one : least));
    this.counters.delete(evicted);
  }

  private candidateOf(counter: LogCounter): Candidate | undefined {
    const { timer, kind, hasMetrics, isRegular } = counter;
    const measured = isRegular && (hasMetrics || kind !== "other") ? timer.measure() : undefined;
    if (measured === undefined) return undefined;
    const pace = {
      ...this.positionOf(counter),
      at: Math.floor(timer.lastAt),
      secondsPerStep: secondsPerStep(measured),
      longestGap: Math.ceil(timer.longestGap),
      ...(kind === "epoch" && { countsEpochs: true }),
    };
    const isAbandoned = this.readAt - timer.lastAt > ABANDONED_FACTOR * timer.span;
    const stepsLeft = isAbandoned ? 0 : (pace.total ?? pace.step) - pace.step;
    return { counter, pace, seconds: timer.span + stepsLeft * pace.secondsPerStep };
  }

  /** Counts a per-epoch counter's steps across epochs, if another counter with a total rises by one whenever it wraps. */
  private positionOf(counter: LogCounter): Pick<AttemptPace, "step" | "total" | "isPerEpoch"> {
    const { value: step, total, wraps } = counter;
    const { recorded } = this;
    if (total === undefined) return { step };
    const wasWhole = recorded?.total === total && !recorded.isPerEpoch;
    // After its restart, the daemon has missed the lines that showed what the counter covers.
    const mayWrap =
      recorded === undefined || counter.kind === "epoch"
        ? counter.mayWrap
        : wraps > 0 || (!wasWhole && !counter.spansEpochs);
    if (!mayWrap) return { step, total };
    const outer = [...this.counters.values()].find((other) => countsWrapsOf(other, counter));
    if (outer?.total === undefined || !Number.isSafeInteger(outer.total * total))
      return { step, total, isPerEpoch: true };
    const finished = Math.min(outer.total - 1, Math.max(0, outer.first - 1) + wraps);
    return { step: finished * total + step, total: outer.total * total };
  }
}

function countsWrapsOf(outer: LogCounter, { wraps }: LogCounter): boolean {
  const { total, kind, rises, value, first } = outer;
  if (wraps === 0 || total === undefined || outer.wraps > 0) return false;
  const hasRisen = rises > 0 && value - first === rises && (kind === "epoch" || rises === wraps || rises > 2);
  return (hasRisen || (kind === "epoch" && rises === 0)) && Math.abs(rises - wraps) <= 1;
}

function runsAlongWith({ timer }: LogCounter, { timer: main }: LogCounter): boolean {
  return Math.min(timer.lastAt, main.lastAt) - Math.max(timer.firstAt, main.firstAt) >= main.span / 2;
}

function mostTellingFirst(one: Candidate, other: Candidate): number {
  const by = (score: (candidate: Candidate) => number | boolean): number =>
    Number(score(other)) - Number(score(one));
  return (
    by(({ pace }) => pace.total !== undefined && !pace.isPerEpoch) ||
    by(({ counter }) => counter.kind !== "epoch") ||
    by(({ counter }) => counter.hasMetrics) ||
    by(({ counter }) => counter.wraps === 0 && counter.kind === "step") ||
    by(({ counter }) => counter.rises)
  );
}
