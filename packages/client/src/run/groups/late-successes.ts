import { isDekuperError } from "@dekuper/protocol";
import type { Account } from "../account.ts";
import { hasSucceeded, loadRun, stableIdOf } from "../after/predecessor.ts";
import type { AdmissionDecision } from "../decision.ts";
import type { RunOptions } from "../submission.ts";
import type { LoadedSubmission } from "./match-trials.ts";

/** Keeps the trials that succeeded just before the stop that was to replace them. Call it once they are stopped. */
export function keepLateSuccesses(
  account: Account,
  entries: readonly LoadedSubmission[],
  decisions: readonly AdmissionDecision[],
  { rerun, signal = new AbortController().signal }: RunOptions,
): Promise<AdmissionDecision[]> {
  const revised = decisions.map(async (decision, at): Promise<AdmissionDecision> => {
    const replaced = decision.follows || rerun ? undefined : decision.replaces;
    if (replaced === undefined || !entries[at]?.match?.same.some((run) => run === replaced)) return decision;
    const run = await loadRun(account, stableIdOf(replaced));
    const isSuccess = await hasSucceeded(account, { ...run, supervisor: undefined }, signal).catch(
      (error: unknown) => {
        if (!isDekuperError(error)) throw error;
      },
    );
    return isSuccess ? { follows: run, isSame: true } : decision;
  });
  return Promise.all(revised);
}
