import { setTimeout } from "node:timers/promises";

/** Clock and timers, injected so that tests can control the time. */
export interface Clock {
  /** Returns the current time, in Unix milliseconds. */
  now(): number;
  /** Resolves early, without an error, when `signal` fires. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
}

export const systemClock: Clock = {
  now: () => Date.now(),
  sleep: (ms, signal) => setTimeout(ms, undefined, { signal }).catch(() => undefined),
};
