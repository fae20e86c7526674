/** Decides whether each submitted task follows an existing run, replaces one, or starts a new one. */

import type { Account } from "./account.ts";
import { awaitedRuns } from "./after/predecessor.ts";
import { unfinishedRun } from "./earlier-run.ts";
import type { LoadedSubmission } from "./groups/match-trials.ts";
import { compareWork, type IfRunningChoice, type Namesake, namesakesOfTask, RunExists } from "./namesakes.ts";
import type { InternalOverview } from "./overview.ts";
import { isOutsideScope } from "./projects.ts";
import type { RunOptions } from "./submission.ts";

/** Either the existing run to follow, or how a new run relates to other runs of the same name. */
export type AdmissionDecision =
  | {
      readonly follows: InternalOverview;
      readonly isSame: boolean;
      readonly isLost?: boolean | undefined;
      readonly isDone?: boolean | undefined;
    }
  | {
      readonly follows?: undefined;
      readonly replaces?: InternalOverview | undefined;
      readonly isAdded?: boolean;
    };

/** An unchanged trial always follows its existing run. A single `ifRunning` choice settles all other name conflicts. */
export async function decideAdmission(
  account: Account,
  runs: readonly InternalOverview[],
  entries: readonly LoadedSubmission[],
  options: RunOptions,
): Promise<AdmissionDecision[]> {
  const { ifRunning, resume, signal } = options;
  const given = typeof ifRunning === "string" ? ifRunning : undefined;
  const found: (AdmissionDecision | [Namesake, ...Namesake[]])[] = [];
  // Release 0.1.0 did not record which runs were trials, so `matchTrials` has not seen those.
  const unmarked = runs.filter(({ sweep }) => sweep === undefined);
  for (const { submission, task, match } of entries) {
    const { trial } = submission;
    if (match?.follows !== undefined) {
      found.push({
        follows: match.follows,
        isSame: true,
        isDone: match.doneIn !== undefined,
        isLost: match.isLost,
      });
      continue;
    }
    // A run of the same name that the task follows is no rival.
    const awaited = awaitedRuns(runs, task.spec).filter(({ name }) => name === task.spec.name);
    // Nor is a trial that has ended, and is billed for its first minute.
    const isRival = (run: InternalOverview) => !awaited.includes(run) && !(trial && run.sweep && run.end);
    const rivals = given === "both" && !trial ? [] : runs.filter(isRival);
    const namesakes = await namesakesOfTask(account, rivals, submission, task, signal);
    const [first, ...rest] = namesakes;
    const same = namesakes.find(({ work }) => work === "same");
    if (trial && same && !(options.rerun && given === "replace"))
      found.push({ follows: same.run, isSame: true });
    // That run's result is delivered and its machine is idle, so it can be replaced without asking.
    else if (first?.run.phase === "warm" && first.run.local?.download === "done" && rest.length === 0)
      found.push({ replaces: first.run });
    else if (first !== undefined) found.push([first, ...rest]);
    else {
      const done = trial && (await findFinishedTrial(account, unmarked, { submission, task }));
      const inScope = (trial ? unmarked : runs).filter(
        (run) => !isOutsideScope(run, { ...submission, name: task.spec.name }),
      );
      const last =
        done || (!trial && (given || resume))
          ? undefined
          : await unfinishedRun(account, inScope, task, signal);
      const follows = done ?? last?.run;
      found.push(
        follows
          ? { follows, isSame: true, isLost: last?.is === "lost", isDone: done !== undefined }
          : { isAdded: given === "both" || awaited.length > 0 },
      );
    }
  }
  const taken = found.filter((one) => Array.isArray(one));
  const preset = taken.flat().some(({ work }) => work === "same") ? "follow" : undefined;
  const asked = typeof ifRunning === "function" && taken.length > 0;
  const choice: IfRunningChoice | undefined =
    given ?? (asked ? await ifRunning(taken.flat(), preset) : preset);
  return found.map((one) => {
    if (!Array.isArray(one)) return one;
    if (choice === "both") return { isAdded: true };
    const same = one.find(({ work }) => work === "same");
    if (choice === undefined || (one.length > 1 && !(choice === "follow" && same))) throw new RunExists(one);
    const { run } = same ?? one[0];
    return choice === "follow" ? { follows: run, isSame: same !== undefined } : { replaces: run };
  });
}

/** Returns an earlier run of the same trial, if its result is still in the trial's folder. */
async function findFinishedTrial(
  account: Account,
  runs: readonly InternalOverview[],
  { submission: { to }, task }: LoadedSubmission,
): Promise<InternalOverview | undefined> {
  for (const run of runs) {
    const { record } = run;
    if (to === undefined || !record?.isDelivered || record.folder !== to) continue;
    if (
      (await compareWork(account, record, task)) === "same" &&
      (await account.host.files.outputCopy(record))
    )
      return run;
  }
  return undefined;
}
