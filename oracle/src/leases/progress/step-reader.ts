import type { AttemptSteps } from "@dekuper/protocol";
import { tokenizeLogLine } from "@dekuper/protocol";
import { LogLineSplitter } from "./log-lines.ts";

/**
 * Parsing stops after this many rising step numbers below the highest one seen: the log must have another counter, such as
 * steps per epoch.
 */
const MAX_OUT_OF_ORDER_STEPS = 3;
/** Training counts as stalled when steps take longer than `factor` times their usual duration plus `seconds`. */
const STALL_THRESHOLD = { factor: 3, seconds: 5 } as const;

/**
 * Extracts training step numbers and their times from the log of one attempt. Restarts depend on them, so it trusts only a
 * counter that is named as the training step, and a bar without a description, as the Hugging Face Trainer prints it.
 */
export class TrainingStepReader {
  /** The first and last training steps found, with their times. Undefined while the log shows no rising step numbers. */
  steps: AttemptSteps | undefined;
  private readonly splitter = new LogLineSplitter();
  private barTotal: number | undefined;
  private previous = -1;
  private falls = 0;

  constructor(steps?: AttemptSteps) {
    this.steps = steps;
  }

  /** Parses the next bytes of the log. `at` is when they arrived, in Unix seconds. */
  read(bytes: Uint8Array, at: number): void {
    if (this.falls >= MAX_OUT_OF_ORDER_STEPS) return;
    const found = this.splitter.split(bytes).flatMap((line) => this.stepIn(line) ?? []);
    let highest = this.steps?.last ?? -1;
    for (const step of found) {
      if (step > highest) [highest, this.falls] = [step, 0];
      else if (step < highest && step > this.previous) this.falls++;
      this.previous = step;
    }
    const [first] = found;
    if (this.falls >= MAX_OUT_OF_ORDER_STEPS) this.steps = undefined;
    else if (first !== undefined)
      this.steps = advanceToStep(
        this.steps ?? { first, firstAt: at, last: first, lastAt: at, stalled: 0 },
        highest,
        at,
      );
  }

  private stepIn(line: string): number | undefined {
    const { counters, bar } = tokenizeLogLine(line);
    const [first] = counters;
    const inBar = bar === "plain" && first?.kind === "bare" && first.value > 0 ? first : undefined;
    this.barTotal ??= inBar?.total; // track only the first bar; evaluation bars have a different total
    const named = counters.find(({ kind }) => kind === "step");
    return (named ?? (inBar?.total === this.barTotal ? inBar : undefined))?.value;
  }
}

function advanceToStep(steps: AttemptSteps, step: number, at: number): AttemptSteps {
  const { first, firstAt, last, lastAt, stalled } = steps;
  if (step <= last) return steps;
  const worked = lastAt - firstAt - stalled;
  const usual = (worked * (step - last)) / (last - first);
  const hasStalled = worked > 0 && at - lastAt > STALL_THRESHOLD.factor * usual + STALL_THRESHOLD.seconds;
  return {
    ...steps,
    last: step,
    lastAt: at,
    stalled: stalled + (hasStalled ? Math.round(at - lastAt - usual) : 0),
  };
}
