/** Classifies the failures of a remote input's source, and retries its listing. The store retries the files themselves. */

import { setTimeout as sleep } from "node:timers/promises";
import type { SourceFailure } from "../chunks/download-calls.ts";

const INITIAL_RETRY_DELAY_MS = 200;
const MAX_RETRY_DELAY_MS = 60_000;
const MAX_RATE_LIMIT_WAIT_SECONDS = 600;

/** A permanent error: retrying would not help. */
export class PermanentDownloadError extends Error {}

/** Thrown when the server's rate limit is reached. `seconds` is how long to wait. */
export class RateLimitError extends Error {
  readonly seconds: number;

  constructor(seconds: number) {
    super("its rate limit is reached");
    this.seconds = Math.min(seconds, MAX_RATE_LIMIT_WAIT_SECONDS);
  }
}

export const errorFromFailure = (failure: SourceFailure): Error =>
  "unfit" in failure ? new PermanentDownloadError(failure.unfit) : new RateLimitError(failure.waitSeconds);

export const failureFromError = (error: Error): SourceFailure =>
  error instanceof RateLimitError ? { waitSeconds: error.seconds } : { unfit: error.message };

/** Retries `work` until it succeeds, throws `PermanentDownloadError`, or `signal` aborts. Appends `source` to error messages. */
export async function retryUntilSuccess<T>(
  source: string,
  { onProblem, signal }: { readonly onProblem: (problem: string) => void; readonly signal: AbortSignal },
  work: () => Promise<T>,
): Promise<T> {
  for (let wait = INITIAL_RETRY_DELAY_MS; ; wait = Math.min(2 * wait, MAX_RETRY_DELAY_MS)) {
    try {
      return await work();
    } catch (error) {
      signal.throwIfAborted();
      const why = `${(error as Error).message} (${source})`;
      if (error instanceof PermanentDownloadError) throw new PermanentDownloadError(why);
      if (error instanceof RateLimitError) {
        // The countdown shows the client that the node has not stalled.
        for (let left = error.seconds; left > 0; left--) {
          onProblem(`waiting ${left} s: ${why}`);
          await sleep(1_000, undefined, { signal });
        }
      } else {
        onProblem(why);
        await sleep(wait, undefined, { signal });
      }
    }
  }
}
