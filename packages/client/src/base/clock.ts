/** The time, and a way to wait. Tests bring their own. */
export interface Clock {
  /** Unix time, milliseconds. */
  now(): number;
  /** Throws the signal's reason if it fires. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
}

export const systemClock: Clock = { now: () => Date.now(), sleep: pause };

/** Returns a clock's Unix time in whole seconds. */
export const secondsOf = (clock: Clock): number => Math.floor(clock.now() / 1000);

/** Waits. Throws the signal's reason if it fires. */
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

/** Returns a signal that fires after a time, or with `signal`. */
export function within(ms: number, signal?: AbortSignal): AbortSignal {
  const timeout = AbortSignal.timeout(ms);
  return signal === undefined ? timeout : AbortSignal.any([signal, timeout]);
}

/** Lets a loop sleep until its next turn, or until somebody has news for it. */
export class Alarm {
  readonly #clock: Clock;
  #hasRung = false;
  #sleeping: AbortController | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Ends the present sleep, or else the next one. */
  readonly ring = (): void => {
    this.#hasRung = true;
    this.#sleeping?.abort(null);
  };

  /** Throws the signal's reason if it fires. */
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
