/** A source of time and delays, which tests can replace with a fake. */
export interface Clock {
  /** Returns the Unix time in milliseconds. */
  now(): number;
  /** Rejects with the signal's reason if it is aborted. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
}

export const systemClock: Clock = { now: () => Date.now(), sleep: pause };

/** Returns a clock's Unix time in whole seconds. */
export const unixSecondsOf = (clock: Clock): number => Math.floor(clock.now() / 1000);

/** Waits for `ms` milliseconds. Rejects with the signal's reason if it is aborted. */
export async function pause(ms: number, signal?: AbortSignal): Promise<void> {
  signal?.throwIfAborted();
  const done = Promise.withResolvers<void>();
  const timer = setTimeout(done.resolve, ms);
  const abort = () => done.reject(signal?.reason);
  signal?.addEventListener("abort", abort, { once: true });
  try {
    await done.promise;
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
  }
}

/** Returns a signal that aborts after `ms` milliseconds, or as soon as `signal` does. */
export function timeoutSignal(ms: number, signal?: AbortSignal): AbortSignal {
  const timeout = AbortSignal.timeout(ms);
  return signal === undefined ? timeout : AbortSignal.any([signal, timeout]);
}

/** Tells whether a signal was aborted by a time limit, as opposed to a cancellation. */
export const isTimedOut = ({ reason }: AbortSignal): boolean =>
  (reason as Error | undefined)?.name === "TimeoutError";

/** Returns a signal that follows `signal`, but adds the time until `ready` to its time limit. It passes on a cancellation at once. */
export function postponeTimeout(signal: AbortSignal, ready: Promise<unknown>): AbortSignal {
  if (signal.aborted) return signal;
  const began = performance.now();
  const elapsedMs = () => Math.ceil(performance.now() - began);
  const waitedMs = ready.then(elapsedMs, elapsedMs);
  const postponed = new AbortController();
  const abort = () => postponed.abort(signal.reason);
  signal.addEventListener("abort", async () => {
    if (isTimedOut(signal)) AbortSignal.timeout(await waitedMs).addEventListener("abort", abort);
    else abort();
  });
  return postponed.signal;
}

/** An interruptible sleep: a loop waits for its next iteration, and `ring` wakes it early. */
export class Alarm {
  readonly #clock: Clock;
  #hasRung = false;
  #sleeping: AbortController | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Interrupts the current sleep. If nothing is sleeping, the next sleep returns immediately. */
  readonly ring = (): void => {
    this.#hasRung = true;
    this.#sleeping?.abort(null);
  };

  /** Rejects with the signal's reason if it is aborted. */
  async sleep(ms: number, signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    if (!this.#hasRung) {
      this.#sleeping = new AbortController();
      signal?.addEventListener("abort", this.ring);
      await this.#clock.sleep(ms, this.#sleeping.signal).catch(() => undefined);
      signal?.removeEventListener("abort", this.ring);
    }
    this.#hasRung = false;
    this.#sleeping = undefined;
    signal?.throwIfAborted();
  }
}
