/** Steps that arrive within this time share an entry, so the history covers at least 13 minutes. */
const RESOLUTION_MS = 100;
const MAX_ENTRIES = 8_192;
/** A script logs a step and saves it in either order, and its log takes a moment to arrive. */
const LOG_DELAY_MS = 500;

/** Remembers when an attempt logged its recent training steps, to tell at which step it wrote a file. */
export class StepHistory {
  private readonly entries: { readonly atMs: number; step: number }[] = [];

  add(step: number, atMs: number): void {
    const last = this.entries.at(-1);
    if (last?.step === step) return;
    if (last !== undefined && atMs - last.atMs < RESOLUTION_MS) last.step = step;
    else this.entries.push({ atMs, step });
    if (this.entries.length > MAX_ENTRIES) this.entries.shift();
  }

  /** Returns the step that the script had reached at a time, or undefined if the history begins later. */
  stepAt(timeMs: number): number | undefined {
    return this.entries.findLast(({ atMs }) => atMs <= timeMs + LOG_DELAY_MS)?.step;
  }
}
