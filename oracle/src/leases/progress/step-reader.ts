import type { AttemptSteps } from "@dekuper/protocol";
import { LogLineSplitter } from "./log-lines.ts";

const STEP_NUMBER_PATTERN =
  /(?<![a-z_])(?:global_)?(?:step|iter(?:ation)?)['"]? ?[:=#]? {0,8}(\d{1,12})(?![.\d])/i;
/** Matches a tqdm progress bar without a description, as the Hugging Face Trainer prints it. */
const TQDM_BAR_PATTERN = /^ *\d+%\|[^|]*\| ([1-9]\d{0,11})\/(\d+) \[/;
/**
 * Parsing stops after this many rising step numbers below the highest one seen: the log must have another counter, such as
 * steps per epoch.
 */
const MAX_OUT_OF_ORDER_STEPS = 3;
/** Training counts as stalled when steps take longer than `factor` times their usual duration plus `seconds`. */
const STALL_THRESHOLD = { factor: 3, seconds: 5 } as const;

/** Extracts training step numbers and their times from the log of one attempt. */
export class TrainingStepReader {
  /** The first and last training steps found, with their times. Undefined while the log shows no rising step numbers. */
  steps: AttemptSteps | undefined;
  private readonly splitter = new LogLineSplitter();
  private barTotal: string | undefined;
  private previous = -1;
  private falls = 0;

  constructor(steps?: AttemptSteps) {
    this.steps = steps;
  }

  /** Parses the next bytes of the log. `at` is when they arrived, in Unix seconds. */
  read(bytes: Uint8Array, at: number): void {
    if (this.falls >= MAX_OUT_OF_ORDER_STEPS) return;
    const { lines } = this.splitter.split(bytes);
    const found = lines.flatMap((line) => this.stepIn(line) ?? []);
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
    const [, done, total] = TQDM_BAR_PATTERN.exec(line) ?? [];
    this.barTotal ??= total; // track only the first bar; evaluation bars have a different total
    const step = STEP_NUMBER_PATTERN.exec(line)?.[1] ?? (total === this.barTotal ? done : undefined);
    return step === undefined ? undefined : Number(step);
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
