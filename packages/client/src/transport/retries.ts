import { DekuperError, isDekuperError } from "@dekuper/protocol/thread";
import { pause } from "../base/clock.ts";
import { backoff } from "../base/polling.ts";

/** Maximum number of attempts without progress before a transfer fails. */
const MAX_ATTEMPTS = 6;
const retryDelayMs = backoff(250, 5_000);

/** The type of the dial progress event that reports a proxy failure. The event's `detail` is the error. */
export const PROXY_FAILED = "proxy:failed";

/** Counts attempts without progress. */
export class RetryBudget {
  private failed = 0;

  progress(): void {
    this.failed = 0;
  }

  /** Waits before the next attempt. Rethrows `error` if it is not a connection failure, or if the attempts are used up. */
  async pause(error: unknown, signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    if (!isConnectionFailure(error) || ++this.failed >= MAX_ATTEMPTS) throw error;
    await pause(retryDelayMs(this.failed), signal);
  }
}

/** Tells whether an error comes from a broken or timed-out connection, rather than from a refusal by the node. */
export function isConnectionFailure(error: unknown): boolean {
  return isDekuperError(error, "PEER_UNREACHABLE") || isDekuperError(error, "TIMED_OUT");
}

/** Turns any error that libp2p throws while connecting into a `DekuperError`. */
export function toUnreachableError(error: unknown, what: string): DekuperError {
  if (error instanceof DekuperError) return error;
  const why = error instanceof Error ? error.message : String(error);
  return new DekuperError("PEER_UNREACHABLE", `${what}: ${why}.`, { cause: error });
}
