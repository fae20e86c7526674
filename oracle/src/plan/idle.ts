/** Added to a task's `idle`, in seconds. A client that follows the run stops it first, and so can tell its user. */
export const IDLE_MARGIN_SECONDS = 15;
/** How long the node must have read the workers' logs before it trusts their silence, in seconds. Unread lines arrive in this time. */
export const CATCH_UP_SECONDS = 10;

/** How long the logs of a run have been silent, in seconds. Undefined: not known. */
export interface Silence {
  /** The task's `idle`. 0: no limit. */
  readonly limit: number;
  readonly own: number | undefined;
  /** One for each other provider of the run. */
  readonly others: readonly (number | undefined)[];
}

/** What the node knows about the log of running commands. Times in Unix seconds of its own clock. */
export interface LogTimes {
  /** Since when it has read all workers' logs without a break. */
  readonly followedSince: number | undefined;
  /** When the attempt began. Release 0.1.0 did not record it. */
  readonly attemptAt: number | undefined;
  readonly writtenAt: number | undefined;
}

/** Returns for how many seconds an attempt has written nothing, or undefined if the node may have missed lines. */
export function silenceOf(
  { followedSince, attemptAt, writtenAt = 0 }: LogTimes,
  now: number,
): number | undefined {
  if (followedSince === undefined || now < followedSince + CATCH_UP_SECONDS) return undefined;
  return Math.max(0, now - Math.max(writtenAt, attemptAt ?? followedSince));
}

/** Returns how many seconds a log must still be silent before it allows a stop. Infinite if that is not known. */
export function secondsUntilIdle(limit: number, silentFor: number | undefined): number {
  if (limit === 0 || silentFor === undefined) return Number.POSITIVE_INFINITY;
  return Math.max(0, limit + IDLE_MARGIN_SECONDS - silentFor);
}

/** Tells whether the logs of all providers are known to be silent for longer than the task allows. */
export function isIdle({ limit, own, others }: Silence): boolean {
  return [own, ...others].every((silentFor) => secondsUntilIdle(limit, silentFor) === 0);
}
