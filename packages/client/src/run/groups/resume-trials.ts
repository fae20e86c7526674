import { DekuperError, msg, option } from "@dekuper/protocol";
import { addressOf } from "../../transport/signer.ts";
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
function runsToResume(
  runs: readonly InternalOverview[],
  byId: ReadonlyMap<string, InternalOverview>,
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
  const own = match.attempts.flatMap((run) => byId.get(stableIdOf(run)) ?? []);
  return own.sort((one, other) => other.startedAt - one.startedAt);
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

/** Returns what each new run starts from. With `resume`, each member of a group takes its own saved work. */
export async function startingPointsOf(
  account: Account,
  runs: readonly InternalOverview[],
  entries: readonly LoadedSubmission[],
  options: RunOptions,
): Promise<StartingPoint[]> {
  const current = account.access();
  if (!options.resume) return entries.map(({ task }) => ({ access: current, task }));
  if (entries[0]?.submission.replica) return resumeReplicas(account, runs, entries, options);
  const byId = new Map(runs.map((run) => [stableIdOf(run), run]));
  const starts: StartingPoint[] = [];
  for (const entry of entries)
    starts.push(await prepareResume(account, runsToResume(runs, byId, entry, options), entry, options));
  // A controller gets the key and the record of only one earlier run.
  if (options.managed && starts.length > 1 && starts.some(({ resumes }) => resumes))
    throw new DekuperError("USAGE", "A controller cannot resume one of several trials.", {
      hint: "Resume without --managed, or with the values of one trial at a time.",
    });
  return starts;
}

/** All replicas get one key, because nodes link only the leases of one account. */
async function resumeReplicas(
  account: Account,
  runs: readonly InternalOverview[],
  entries: readonly LoadedSubmission[],
  options: RunOptions,
): Promise<StartingPoint[]> {
  const { resume, earlier, previous } = options;
  if (resume !== true && resume !== entries[0]?.submission.trial?.sweep)
    throw new DekuperError("USAGE", "Each member of a task with roles resumes from its own saves.", {
      hint: msg`Give ${option("resume")} alone.`,
    });
  const starts: StartingPoint[] = [];
  for (const [at, entry] of entries.entries()) {
    // Only the lead's saves are chosen.
    const own = { ...options, resume: true, earlier: at === 0 && earlier, previous: at === 0 && previous };
    starts.push(await prepareResume(account, runs, entry, own));
  }
  const { access } = starts.find(({ resumes }) => resumes) ?? { access: account.access() };
  for (const [at, { submission }] of entries.entries())
    if (addressOf((starts[at] as StartingPoint).access) !== addressOf(access))
      starts[at] = { access, task: await submission.load(access, undefined) };
  return starts;
}
