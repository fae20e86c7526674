/** Frees a trial's result folder of its earlier attempts. */

import type { Account } from "../account.ts";
import { stableIdOf } from "../after/predecessor.ts";
import type { InternalOverview } from "../overview.ts";
import { untilClosed } from "../starting-point.ts";
import type { RunOptions } from "../submission.ts";
import type { TrialRun } from "./group.ts";
import type { LoadedSubmission } from "./match-trials.ts";

/** Returns the earlier attempts that give up a trial's folder to its next one. Results of other work keep theirs. */
export function attemptsInFolder(
  { submission: { to, results }, match }: LoadedSubmission,
  replaced: InternalOverview | undefined,
  { resume }: RunOptions,
): TrialRun[] {
  if (to === undefined || results === undefined || match === undefined) return [];
  const inside = match.attempts.filter(({ record }) => record.folder === to && record.run !== undefined);
  const isLeaving = (run: TrialRun): boolean =>
    run === replaced ||
    ((!run.isActive || run.end !== undefined) && (Boolean(resume) || match.same.includes(run)));
  return inside[0] !== undefined && isLeaving(inside[0]) ? inside : [];
}

/** Moves the results of `attempts` out of a trial's folder, once their supervisors have finished writing there. */
export async function setAttemptsAside(
  account: Account,
  { submission: { to, results } }: LoadedSubmission,
  attempts: readonly TrialRun[],
  signal: AbortSignal | undefined,
): Promise<void> {
  const [last] = attempts;
  if (last === undefined || to === undefined || results === undefined) return;
  for (const run of attempts) await untilClosed(account, run, signal);
  const folder = await results.setAside(to, stableIdOf(last));
  for (const { record } of attempts) await account.update(record.id, (now) => ({ ...now, folder }));
}
