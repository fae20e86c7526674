/** Stops what was started, the newest first. */
export class Lifetime {
  private readonly running = new AbortController();
  private readonly steps: (() => unknown)[] = [];
  private stopped: Promise<void> | undefined;

  /** Fires when the daemon stops. */
  readonly signal: AbortSignal = this.running.signal;

  /** Notes how to stop what was just started. */
  onStop(step: () => unknown): void {
    this.steps.push(step);
  }

  /** Runs a loop that ends with `signal`. The stop waits for it. */
  run(loop: Promise<unknown>): void {
    const ended = loop.catch(() => undefined); // each loop logs its own errors
    this.onStop(() => ended);
  }

  /** Fires `signal` and stops nothing yet: a part that is starting must first note how to stop it. */
  cancel(): void {
    this.running.abort();
  }

  /** Runs all steps even if some fail, then throws the first error. */
  stop(): Promise<void> {
    this.cancel();
    this.stopped ??= this.stopAll();
    return this.stopped;
  }

  private async stopAll(): Promise<void> {
    const errors: unknown[] = [];
    for (const step of this.steps.toReversed()) {
      try {
        await step();
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) throw errors[0];
  }
}
