import type { Clock } from "../../src/base/clock.ts";

export interface Timer {
  readonly at: number;
  /** Undefined once it is cancelled. */
  run: (() => void) | undefined;
}

/** A fake clock. Its timers fire one at a time, each when all promises of the one before have settled. */
export class Scheduler implements Clock {
  /** A client's timers fire late, at the next multiple of this, as on a busy machine. In milliseconds. */
  grainMs = 1;
  #now: number;
  /** The next one last. */
  readonly #timers: Timer[] = [];

  constructor(now: number) {
    this.#now = now;
  }

  now(): number {
    return this.#now;
  }

  /** Timers of the same time fire in the order in which they were set. */
  after(ms: number, run: () => void): Timer {
    const timer = { at: this.#now + Math.max(0, Math.ceil(ms)), run };
    let place = this.#timers.length;
    while (place > 0 && (this.#timers[place - 1] as Timer).at <= timer.at) place--;
    this.#timers.splice(place, 0, timer);
    return timer;
  }

  /** Returns how long a client's timer really takes. */
  late(ms: number): number {
    return Math.ceil((this.#now + Math.max(1, ms)) / this.grainMs) * this.grainMs - this.#now;
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return this.delay(this.late(ms), signal);
  }

  /** Waits for exactly this time. Throws the signal's reason if it fires. */
  delay(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) return reject(signal.reason);
      const abort = (): void => {
        timer.run = undefined;
        reject(signal?.reason);
      };
      const timer = this.after(ms, () => {
        signal?.removeEventListener("abort", abort);
        resolve();
      });
      signal?.addEventListener("abort", abort, { once: true });
    });
  }

  /** Fires timers until `isDone`, or until there are none. */
  async run(isDone: () => boolean): Promise<void> {
    for (;;) {
      // Node runs a tick that a promise has asked for when no other promise is ready.
      await new Promise((resolve) => process.nextTick(resolve));
      let timer = this.#timers.pop();
      while (timer !== undefined && timer.run === undefined) timer = this.#timers.pop();
      if (timer === undefined || isDone()) return;
      this.#now = timer.at;
      timer.run?.();
    }
  }
}
