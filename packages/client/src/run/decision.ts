/** Decides whether each submitted task follows an existing run, replaces one, or starts a new one. */

import type { Account } from "./account.ts";
import { awaitedRuns } from "./after/predecessor.ts";
import { unfinishedRun } from "./earlier-run.ts";
import type { LoadedSubmission, MatchedSweep } from "./groups/match-trials.ts";
import { compareWork, type IfRunningChoice, type Namesake, namesakesOfTask, RunExists } from "./namesakes.ts";
import type { InternalOverview } from "./overview.ts";
import { isOutsideScope } from "./projects.ts";
import { labelOf } from "./record.ts";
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

/** What becomes of each entry of a submission, and the runs that are stopped to make room. */
export interface DecidedRuns {
  readonly entries: readonly LoadedSubmission[];
  readonly decisions: readonly AdmissionDecision[];
  readonly stopped: readonly InternalOverview[];
  /** Set for a sweep or a list. */
  readonly matched?: MatchedSweep | undefined;
}

/** Returns a function that finds the runs of a name without a search, which thousands of trials could not afford. */
function indexByName(runs: readonly InternalOverview[]): (name: string) => InternalOverview[] {
  const isCut = ({ record }: InternalOverview): boolean =>
    record === undefined || record.foreign !== undefined;
  const byName = Map.groupBy(runs, (run) => (isCut(run) ? `label ${labelOf(run.name)}` : run.name));
  return (name) =>
    [...(byName.get(name) ?? []), ...(byName.get(`label ${labelOf(name)}`) ?? [])].sort(
      (one, other) => other.startedAt - one.startedAt,
    );
}

/** Returns the active runs whose names these tasks would take. */
export async function findNamesakes(
  account: Account,
  runs: readonly InternalOverview[],
  entries: readonly LoadedSubmission[],
  { signal }: RunOptions,
): Promise<Namesake[]> {
  const runsCalled = indexByName(runs);
  const found: Namesake[] = [];
  for (const { submission, task } of entries)
    found.push(...(await namesakesOfTask(account, runsCalled(task.spec.name), submission, task, signal)));
  return found;
}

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
  const isUnmarked = ({ sweep }: InternalOverview): boolean => sweep === undefined;
  const byFolder = Map.groupBy(runs.filter(isUnmarked), ({ record }) => record?.folder);
  const runsCalled = indexByName(runs);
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
    const called = runsCalled(task.spec.name);
    // A run of the same name that the task follows is no rival.
    const awaited =
      called.length === 0 ? [] : awaitedRuns(runs, task.spec).filter(({ name }) => name === task.spec.name);
    // Nor is a trial that has ended, and is billed for its first minute.
    const isRival = (run: InternalOverview) => !awaited.includes(run) && !(trial && run.sweep && run.end);
    const rivals = given === "both" && !trial ? [] : called.filter(isRival);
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
      const done =
        trial && (await findFinishedTrial(account, byFolder.get(submission.to) ?? [], { submission, task }));
      const inScope = (trial ? called.filter(isUnmarked) : called).filter(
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
