import { type Clock, systemClock } from "./clock.ts";

export interface PollOptions {
  /** Delay between attempts in milliseconds, or a function that computes it from the number of attempts so far. */
  readonly everyMs: number | ((tries: number) => number);
  /** Gives up when an attempt fails after this many milliseconds have passed. Default: no limit. */
  readonly forMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly clock?: Clock | undefined;
}

/** Calls `look` until it returns something other than undefined or false. Returns undefined on timeout. */
export async function poll<Found>(
  look: () => Promise<Found | undefined | false>,
  { everyMs, forMs = Number.POSITIVE_INFINITY, signal, clock = systemClock }: PollOptions,
): Promise<Found | undefined> {
  const until = clock.now() + forMs;
  for (let tries = 1; ; tries++) {
    const found = await look();
    if (found !== undefined && found !== false) return found;
    if (clock.now() >= until) return undefined;
    await clock.sleep(typeof everyMs === "number" ? everyMs : everyMs(tries), signal);
  }
}

/** Calls `work` until it succeeds, retrying errors for which `mayPass` is true. On timeout, throws the last error. */
export async function retry<Value>(
  work: () => Promise<Value>,
  pace: PollOptions & { readonly mayPass: (error: unknown) => boolean },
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

/** Exponential backoff: the delay starts at `firstMs` and doubles with each attempt, up to `longestMs`. */
export const backoff =
  (firstMs: number, longestMs: number) =>
  (tries: number): number =>
    Math.min(longestMs, firstMs * 2 ** (tries - 1));
