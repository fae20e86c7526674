/** Collects the shutdown steps of the daemon's components, and runs them in reverse order of startup. */
export class Lifetime {
  private readonly running = new AbortController();
  private readonly steps: (() => unknown)[] = [];
  private stopped: Promise<void> | undefined;

  /** Fires when the daemon stops. */
  readonly signal: AbortSignal = this.running.signal;

  /** Registers a step to run at shutdown. */
  onStop(step: () => unknown): void {
    this.steps.push(step);
  }

  /** Tracks a background loop that ends when `signal` fires. Shutdown waits for the loop. */
  run(loop: Promise<unknown>): void {
    const ended = loop.catch(() => undefined); // each loop logs its own errors
    this.onStop(() => ended);
  }

  /** Fires `signal` without running the shutdown steps, so that a component that is still starting can register its own first. */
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
