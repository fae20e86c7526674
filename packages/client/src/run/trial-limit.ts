import { poll } from "../base/polling.ts";
import type { Account } from "./account.ts";
import { type RunRecord, runOf } from "./record.ts";

const POLL_INTERVAL_MS = 5_000;

/**
 * Waits until a trial may launch within its sweep's `maxParallel`. Trials start in the order of their numbers, so their
 * supervisors agree without a lock.
 */
export async function awaitTrialSlot(
  account: Account,
  { id, origin, trial }: RunRecord,
  signal: AbortSignal,
): Promise<void> {
  if (trial?.maxParallel === undefined) return;
  const { sweep, number, maxParallel } = trial;
  const isAhead = (other: RunRecord): boolean =>
    other.id !== id &&
    other.trial?.sweep === sweep &&
    other.origin.project === origin.project &&
    other.end === undefined &&
    (other.trial.number < number || runOf(other) !== undefined);
  const { clock } = account.host;
  for (;;) {
    const ahead = (await account.recent()).filter(isAhead);
    if (ahead.length < maxParallel) return;
    // The slot is not free before one of these has ended. Reading all records each time would be slow in a large sweep.
    const nearest = ahead
      .toSorted((one, other) => (other.trial?.number ?? 0) - (one.trial?.number ?? 0))
      .slice(0, maxParallel);
    const hasOneEnded = async (): Promise<boolean> =>
      (await Promise.all(nearest.map((other) => account.load(other.id)))).some((other) => !isAhead(other));
    await poll(hasOneEnded, { everyMs: POLL_INTERVAL_MS, signal, clock });
  }
}
