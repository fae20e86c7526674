/** Added to a task's idle timeout, so that a client watching the run stops it before the node does and can tell the user. */
export const IDLE_MARGIN_SECONDS = 15;
/**
 * How long the node must have been streaming the workers' logs before it trusts their silence. This gives a backlog time
 * to arrive.
 */
export const LOG_CATCH_UP_SECONDS = 10;

/** How many seconds a run's logs have been silent at each provider. A value is undefined if it is not known. */
export interface LogSilence {
  /** The task's idle timeout in seconds, or 0 for no limit. */
  readonly limit: number;
  readonly own: number | undefined;
  /** The seconds of log silence at each of the run's other providers. */
  readonly others: readonly (number | undefined)[];
}

/** The timestamps from which log silence is computed, in Unix seconds by the node's clock. */
export interface LogTimes {
  /** The time since which the node has streamed all workers' logs without interruption. */
  readonly followedSince: number | undefined;
  /** When the attempt began. */
  readonly attemptAt: number | undefined;
  readonly writtenAt: number | undefined;
}

/** Returns for how many seconds an attempt has written nothing, or undefined if the node may have missed lines. */
export function logSilenceSeconds(
  { followedSince, attemptAt, writtenAt = 0 }: LogTimes,
  now: number,
): number | undefined {
  if (followedSince === undefined || now < followedSince + LOG_CATCH_UP_SECONDS) return undefined;
  return Math.max(0, now - Math.max(writtenAt, attemptAt ?? followedSince));
}

/**
 * Returns how many more seconds a log must stay silent before the run counts as idle. Infinite if unknown, or if there is
 * no limit.
 */
export function secondsUntilIdle(limit: number, silentFor: number | undefined): number {
  if (limit === 0 || silentFor === undefined) return Number.POSITIVE_INFINITY;
  return Math.max(0, limit + IDLE_MARGIN_SECONDS - silentFor);
}

/** Tells whether the logs of all providers are known to be silent for longer than the task allows. */
export function isIdle({ limit, own, others }: LogSilence): boolean {
  return [own, ...others].every((silentFor) => secondsUntilIdle(limit, silentFor) === 0);
}
