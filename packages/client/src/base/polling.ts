import { type Clock, systemClock } from "./clock.ts";

export interface Pace {
  /** Time between two tries in milliseconds, or a function of the number of tries so far. */
  readonly everyMs: number | ((tries: number) => number);
  /** No try begins after this time. Default: no limit. */
  readonly forMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly clock?: Clock | undefined;
}

/** Calls `look` until it finds something, which is anything but undefined and false. Returns undefined when the time is up. */
export async function poll<Found>(
  look: () => Promise<Found | undefined | false>,
  { everyMs, forMs = Number.POSITIVE_INFINITY, signal, clock = systemClock }: Pace,
): Promise<Found | undefined> {
  const until = clock.now() + forMs;
  for (let tries = 1; ; tries++) {
    const found = await look();
    if (found !== undefined && found !== false) return found;
    if (clock.now() >= until) return undefined;
    await clock.sleep(typeof everyMs === "number" ? everyMs : everyMs(tries), signal);
  }
}

/** Calls `work` until it succeeds. Throws an error that `mayPass` refuses, and the last one when the time is up. */
export async function retry<Value>(
  work: () => Promise<Value>,
  pace: Pace & { readonly mayPass: (error: unknown) => boolean },
): Promise<Value> {
  let last: unknown;
  const attempt = () =>
    work().then(
      (value) => ({ value }),
      (error: unknown) => {
        pace.signal?.throwIfAborted();
        if (!pace.mayPass(error)) throw error;
        last = error;
        return undefined;
      },
    );
  const done = await poll(attempt, pace);
  if (done === undefined) throw last;
  return done.value;
}

/** Returns waits that double with each try, from `firstMs` up to `longestMs`. */
export const backoff =
  (firstMs: number, longestMs: number) =>
  (tries: number): number =>
    Math.min(longestMs, firstMs * 2 ** (tries - 1));
