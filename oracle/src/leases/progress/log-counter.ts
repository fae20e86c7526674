import type { CounterKind, CounterToken } from "@dekuper/protocol";
import { StepTimer } from "./step-timer.ts";

/** What surrounds one appearance of a counter. */
interface ReadingContext {
  /** When the line arrived, in Unix seconds. */
  readonly at: number;
  readonly isBar: boolean;
  readonly hasMetric: boolean;
  /** How many lines so far have had a metric, but no total. */
  readonly metricLines: number;
  /** The counter of a loop that may enclose this one. */
  readonly outer: LogCounter | undefined;
}

/** A counter went back to a checkpoint if it rises this often below its highest value, while that stands still. */
const ROLLBACK_RISES = 3;
/** A counter with uneven strides needs this many rises at a similar speed, within this factor. */
const STEADY_SPEED = { rises: 6, factor: 1.3 } as const;

/** Observes how one number in a log behaves: whether it rises steadily, starts over, or goes back. */
export class LogCounter {
  readonly timer = new StepTimer();
  readonly kind: Exclude<CounterKind, "otherStep" | "stepCount">;
  readonly total: number | undefined;
  readonly first: number;
  value: number;
  /** The size of the latest rise. */
  stride = 0;
  rises = 0;
  /** How often it has reached its total and started over. */
  wraps = 0;
  /** True if metrics accompany it, as they do training but not a download. */
  hasMetrics = false;
  /** True if it has kept rising while its outer loop began another round. */
  spansEpochs = false;
  private previous: ReadingContext;
  private outerValue: number | undefined;

  private evenRises = 0;
  private steadyRises = 0;
  private speed = 0;
  /** Infinite until the first rise of each pass, because metrics between two passes belong to another loop. */
  private metricLinesAtRise = Number.POSITIVE_INFINITY;
  private behind: { readonly from: number; value: number; at: number; rises: number } | undefined;

  constructor({ kind, total, value }: CounterToken, context: ReadingContext) {
    // A setting never rises, so any counter of steps can be given the benefit of the doubt.
    this.kind = kind === "otherStep" || kind === "stepCount" ? "step" : kind;
    this.total = total;
    this.first = this.value = value;
    this.previous = context;
    this.outerValue = context.outer?.value;
  }

  observe(value: number, context: ReadingContext): void {
    const { total = Number.POSITIVE_INFINITY, stride } = this;
    const change = value - this.value;
    // Several processes may share the log, and one of them may still be in the previous epoch.
    const isStraggler = this.wraps > 0 && change > Math.max(total / 2, 3 * stride);
    const isNearTotal = this.rises > 0 && this.value + 2 * stride >= 0.9 * total;
    if (change > 0 && !isStraggler) this.rise(value, context);
    else if (isNearTotal && -change >= total / 3) {
      this.wraps++;
      this.advance(value, total + change, context.at);
    } else if (change < 0) this.fall(value, context.at);
    this.hasMetrics ||= context.hasMetric;
    this.outerValue = context.outer?.value;
    this.previous = context;
  }

  /** True if it rises as a loop's counter does: in even strides, or in proportion to time. A score does neither. */
  get isRegular(): boolean {
    if (this.kind === "step" || this.kind === "epoch" || this.previous.isBar) return true;
    return (
      this.evenRises >= Math.max(2, this.rises / 3) ||
      this.steadyRises >= Math.max(STEADY_SPEED.rises, this.rises / 2)
    );
  }

  /** True if it has started over, or may yet: it has an outer loop, and has never continued into that loop's next round. */
  get mayWrap(): boolean {
    const { outer } = this.previous;
    return this.wraps > 0 || (outer !== undefined && outer.total !== 1 && !this.spansEpochs);
  }

  private rise(value: number, { at, isBar, metricLines, outer }: ReadingContext): void {
    const stride = value - this.value;
    const speed = stride / (at - this.timer.lastAt);
    if (stride === this.stride) this.evenRises++;
    if (Math.max(speed / this.speed, this.speed / speed) < STEADY_SPEED.factor) this.steadyRises++;
    // Bars and epoch headings leave the metrics to the lines between them.
    this.hasMetrics ||= (isBar || this.kind === "epoch") && metricLines > this.metricLinesAtRise;
    this.spansEpochs ||= this.value > 0 && outer?.value !== this.outerValue;
    this.stride = stride;
    this.speed = speed;
    this.rises++;
    this.advance(value, stride, at);
    this.metricLinesAtRise = metricLines;
  }

  private fall(value: number, at: number): void {
    if (this.behind === undefined || value < this.behind.from)
      this.behind = { from: value, value, at, rises: 0 };
    const { behind } = this;
    if (value <= behind.value || at < behind.at + 1) return;
    Object.assign(behind, { value, at });
    if (++behind.rises === ROLLBACK_RISES) this.advance(value, value - behind.from + this.stride, at);
  }

  private advance(value: number, steps: number, at: number): void {
    this.value = value;
    this.behind = undefined;
    this.metricLinesAtRise = Number.POSITIVE_INFINITY;
    if (steps > 0) this.timer.add(steps, at);
  }
}
