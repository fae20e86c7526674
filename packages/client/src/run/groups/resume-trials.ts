import { DekuperError, msg, option } from "@dekuper/protocol";
import type { Account } from "../account.ts";
import { stableIdOf } from "../after/predecessor.ts";
import type { InternalOverview } from "../overview.ts";
import type { Origin } from "../record.ts";
import { projectRunsNamed } from "../saved-work.ts";
import { prepareResume, type StartingPoint } from "../starting-point.ts";
import type { RunOptions } from "../submission.ts";
import { newestFirst, trialsNamed } from "./group.ts";
import type { LoadedSubmission } from "./match-trials.ts";

/** Returns the runs among which to search for a task's saved work. A trial gets only its own, whatever its name once meant. */
export function runsToResume(
  runs: readonly InternalOverview[],
  { submission: { origin }, match }: LoadedSubmission,
  { resume, earlier, previous }: RunOptions,
): readonly InternalOverview[] {
  if (match === undefined) {
    if (typeof resume === "string") refuseSweep(runs, resume, origin);
    return runs;
  }
  if (typeof resume === "string" || earlier || previous)
    throw new DekuperError("USAGE", "Each trial of a sweep resumes from its own newest save.", {
      hint: msg`Give ${option("resume")} alone.`,
    });
  const own = new Set(match.attempts.map(stableIdOf));
  return runs.filter((run) => own.has(stableIdOf(run)));
}

function refuseSweep(runs: readonly InternalOverview[], name: string, origin: Origin): void {
  const [trial] = trialsNamed(runs, name, origin);
  const [single] = projectRunsNamed(runs, name, origin);
  if (trial === undefined || (single !== undefined && newestFirst(single, trial) < 0)) return;
  const { again } = trial.record.origin;
  throw new DekuperError("USAGE", `${name} is a sweep, and a single run cannot resume all its trials.`, {
    hint: msg`Name one trial, such as ${trial.name}, or repeat the sweep with ${option("resume")}${again ? `: ${again}` : "."}`,
  });
}

/** Returns what each new run starts from. `first` is the first one's starting point, if that is known. */
export async function resumeEach(
  account: Account,
  runs: readonly InternalOverview[],
  fresh: readonly LoadedSubmission[],
  first: StartingPoint | undefined,
  options: RunOptions,
): Promise<Map<LoadedSubmission, StartingPoint>> {
  const starts = new Map<LoadedSubmission, StartingPoint>();
  for (const [at, entry] of fresh.entries()) {
    const find = async (): Promise<StartingPoint> =>
      options.resume
        ? prepareResume(account, runsToResume(runs, entry, options), entry, options)
        : { access: account.access(), task: entry.task };
    starts.set(entry, (at === 0 && first) || (await find()));
  }
  // A controller gets the key and the record of only one earlier run.
  if (options.managed && starts.size > 1 && [...starts.values()].some(({ resumes }) => resumes))
    throw new DekuperError("USAGE", "A controller cannot resume one of several trials.", {
      hint: "Resume without --managed, or with the values of one trial at a time.",
    });
  return starts;
}
