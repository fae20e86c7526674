import { tokenizeLogLine } from "../log-counters.ts";
import { LossJudge, type NonFiniteLosses } from "./divergence.ts";
import { LossParser } from "./losses.ts";

/** Matches a line about one batch, but not a regular line that counts those, as in `skipped iterations: 0`. */
const WARNING_PATTERN = /\b(skip|skipping|skipped(?! iter| ?[:=])|warn|warning|detected|encountered)\b/;
const KERAS_BAR_PATTERN = /s\/step - | - eta: /;
/** A longer pause between two losses counts only this much as training. */
const MAX_PAUSE_SECONDS = 300;
/** A bar that shows one value for longer than this has a loss that has converged. */
const MAX_HELD_SECONDS = 1_800;

/** Follows the training loss in one worker's log while it is written. Times are in seconds. */
export class LogLosses {
  /** For how long the log has had training losses. */
  trainedSeconds = 0;
  /** The longest time for which a progress bar has shown the same finite loss, and so may show a single NaN. */
  heldSeconds = 0;
  readonly #parser = new LossParser();
  readonly #judge = new LossJudge();
  #loggedAt: number | undefined;
  /** The length of the loop that last had a finite loss. */
  #loopLength = 0;
  #shown = { values: "", since: 0 };

  /** Undefined while the training is healthy. */
  get nonFinite(): NonFiniteLosses | undefined {
    return this.#judge.nonFinite;
  }

  /** When a training loss was last finite. */
  get finiteAt(): number | undefined {
    return this.#judge.finiteAt;
  }

  /** How many lines have had a training loss. */
  get lines(): number {
    return this.#judge.reports;
  }

  /** Takes the next line. `at` is when it arrived. */
  read(line: string, at: number): void {
    if (!this.#parser.mayHaveLoss(line)) return;
    const { text, counters, bar } = tokenizeLogLine(line);
    const losses = this.#parser.read(text);
    if (losses.length === 0) return;
    const loopLength = counters.findLast(({ kind }) => kind !== "epoch")?.total;
    const hasValue = losses.every(({ value }) => Number.isFinite(value));
    // A validation loop may have no heading, but it is shorter than the training's.
    const isShorter = loopLength !== undefined && 2 * loopLength <= this.#loopLength;
    if (isShorter && !hasValue && this.nonFinite === undefined) return;

    const isBar = bar !== undefined || KERAS_BAR_PATTERN.test(text);
    const kind = WARNING_PATTERN.test(text) ? "warning" : isBar ? "bar" : undefined;
    if (!this.#judge.add({ losses, position: counters.map(({ value }) => value), at, kind })) return;
    this.trainedSeconds += Math.min(MAX_PAUSE_SECONDS, Math.max(0, at - (this.#loggedAt ?? at)));
    this.#loggedAt = at;
    if (!hasValue) return;
    this.#loopLength = loopLength ?? this.#loopLength;
    if (isBar) this.#noteShown(losses.map(({ value }) => value).join(), at);
  }

  #noteShown(values: string, at: number): void {
    if (values !== this.#shown.values) this.#shown = { values, since: at };
    this.heldSeconds = Math.max(this.heldSeconds, Math.min(MAX_HELD_SECONDS, at - this.#shown.since));
  }
}
