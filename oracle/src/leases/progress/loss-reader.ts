import { lossesInLine, tokenizeLogLine } from "@dekuper/protocol";
import { LogLineSplitter } from "./log-lines.ts";

/** Processes that share a log each print the same step. Without a counter, this many values may be of one step. */
const MAX_VALUES_PER_STEP = 16;
/** A longer pause between two losses counts only this much as training. */
const MAX_PAUSE_SECONDS = 300;

/** Training steps in a row whose loss was NaN or infinite. */
export interface NonFiniteLosses {
  /** When the first was logged, in Unix seconds. */
  readonly since: number;
  readonly steps: number;
  /** The metric's name, such as `train_loss`. Unset if its lines have a counter. */
  readonly name?: string | undefined;
}

/** Follows the training loss in one worker's log. A validation loss says nothing here, because an empty set makes it NaN too. */
export class LossReader {
  /** Undefined while the latest loss is finite. */
  nonFinite: NonFiniteLosses | undefined;
  /** For how long the log has had losses. */
  trainedSeconds = 0;
  /** How many lines have had one. */
  lines = 0;
  private wasFinite = false;
  private readonly splitter = new LogLineSplitter();
  private loggedAt: number | undefined;
  /** The last step that was counted. */
  private counted = { position: "", at: 0, values: 0, sum: 0, stride: Number.NaN };

  /** Parses the next bytes of the log. `at` is when they arrived, in fractional Unix seconds. */
  read(bytes: Uint8Array, at: number): void {
    for (const line of this.splitter.split(bytes)) if (/loss/i.test(line)) this.readLine(line, at);
  }

  private readLine(line: string, at: number): void {
    const { text, counters } = tokenizeLogLine(line);
    const losses = lossesInLine(text).filter(({ name }) => name === "loss" || name === "train_loss");
    const [first] = losses;
    if (first === undefined) return;
    this.trainedSeconds += Math.min(MAX_PAUSE_SECONDS, Math.max(0, at - (this.loggedAt ?? at)));
    this.loggedAt = at;
    this.lines++;
    const position = counters.map(({ value }) => value).join();
    const { nonFinite, counted } = this;
    const finite = losses.filter(({ value }) => Number.isFinite(value));
    if (finite.length > 0) {
      this.wasFinite = true;
      // A closing summary, such as a mean that leaves NaN out, has no counter and is no recovery.
      if (position !== "" || finite.some(({ name }) => name === nonFinite?.name)) this.nonFinite = undefined;
      return;
    }
    const isSameStep =
      position === counted.position &&
      (position !== "" || (at < counted.at + 1 && ++counted.values < MAX_VALUES_PER_STEP));
    if (nonFinite !== undefined && isSameStep) return;
    const { since = Math.floor(at), steps = 0 } = nonFinite ?? {};
    const sum = counters.reduce((all, { value }) => all + value, 0);
    const stride = nonFinite === undefined ? Number.NaN : sum - counted.sum;
    // A script that mentions its loss only when it skips a batch does so at uneven steps.
    const isInRow = this.wasFinite || position === "" || stride === counted.stride;
    this.nonFinite = {
      since,
      steps: isInRow ? steps + 1 : 1,
      name: position === "" ? first.name : undefined,
    };
    this.counted = { position, at, values: 0, sum, stride };
  }
}
