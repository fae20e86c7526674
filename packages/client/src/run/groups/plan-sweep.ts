import { maskTrialValues } from "../../task/trials.ts";
import type { Account } from "../account.ts";
import { hasSavedWork } from "../saved-work.ts";
import type { StartingPoint } from "../starting-point.ts";
import type { RunOptions } from "../submission.ts";
import type { LoadedSubmission, MatchedSweep } from "./match-trials.ts";
import type { PlannedTrial, SweepPlan } from "./sweep-plan.ts";
import { unseenInputsOf } from "./trial-work.ts";

/** `starts` has the trials that are launched. */
export async function planOfSweep(
  account: Account,
  { entries, unlisted, inputs }: MatchedSweep,
  starts: ReadonlyMap<LoadedSubmission, StartingPoint>,
  { rerun, onlyFailed, ifRunning }: RunOptions,
): Promise<SweepPlan> {
  const planned = entries.map(async (entry): Promise<PlannedTrial> => {
    const { submission, task, match: { follows, isLost, same = [], attempts = [] } = {} } = entry;
    const known = { name: task.spec.name, values: maskTrialValues(submission.trial?.values ?? {}) };
    const start = starts.get(entry);
    if (start === undefined) {
      const isOver = follows !== undefined && !isLost && (!follows.isActive || follows.end !== undefined);
      return { ...known, action: isOver ? "keep" : "follow" };
    }
    const action = start.resumes ? "resume" : "launch";
    const last = attempts.find(({ tasks }) => tasks.length > 0);
    if (last === undefined) return { ...known, action };
    if (!same.includes(last)) {
      const canKeep = last.end?.kind === "succeeded" && !rerun && !onlyFailed;
      return { ...known, action, reason: "changed", ...(canKeep && { canKeep }) };
    }
    if (last.end?.kind === "succeeded") return { ...known, action, reason: rerun ? "rerun" : "result-gone" };
    const canResume = action === "launch" && (await hasSavedWork(account, last.record));
    return { ...known, action, reason: "unfinished", ...(canResume && { canResume }) };
  });
  const trials = await Promise.all(planned);
  const kept = entries.find((_, at) => trials[at]?.action === "keep");
  const changed = entries.find((_, at) => trials[at]?.reason === "changed");
  const before = changed?.match?.attempts.find(({ tasks }) => tasks.length > 0);
  return {
    trials,
    changedInputs: changed && before ? await inputs.changedFilesOf(changed.task, before) : [],
    unseenInputs: kept === undefined || onlyFailed ? [] : unseenInputsOf(kept.task),
    stillRunning: unlisted.flatMap(({ isActive, name }) => (isActive && ifRunning !== "replace" ? name : [])),
  };
}
