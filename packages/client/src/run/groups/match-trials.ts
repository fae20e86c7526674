/**
 * Matches the trials of a submitted sweep with the project's earlier trials, so that none is paid for twice.
 *
 * A number stays with its values, whatever their position in the command, and new values take unused numbers. A trial that
 * has succeeded with the same work is kept, one that is still going is followed, and only the others are launched.
 * With `onlyFailed`, the trials of the newest group count as the same work, whatever code they had.
 */

import { baseNameOf } from "@dekuper/project/files";
import { isDekuperError } from "@dekuper/protocol";
import { encryptSpecForOrder, type PreparedTask } from "../../task/task.ts";
import { formatTrialCode, parseTrialCode, trialNameOf } from "../../task/trials.ts";
import type { Account, AccountSigner } from "../account.ts";
import { hasSucceeded } from "../after/predecessor.ts";
import { isResultGone, unfinishedRun } from "../earlier-run.ts";
import { compareWork } from "../namesakes.ts";
import type { InternalOverview } from "../overview.ts";
import { stopRequestOf } from "../record.ts";
import type { RunOptions, Submission } from "../submission.ts";
import { isInSameGroup, newestFirst, type TrialRun, trialsNamed } from "./group.ts";
import { indexByValues } from "./trial-history.ts";
import type { InputsComparer } from "./trial-inputs.ts";
import { TrialComparer, type WantedTrial } from "./trial-work.ts";

/** What the project's history says about one submitted trial. */
export interface TrialMatch {
  /** All earlier runs with its number and values, newest first. */
  readonly attempts: readonly TrialRun[];
  /** Those that had the same work too. */
  readonly same: readonly TrialRun[];
  /** The run that makes a launch unnecessary. */
  readonly follows?: TrialRun | undefined;
  /** The folder that has that run's result already. */
  readonly doneIn?: string | undefined;
  /** True if that run has lost its provider, and can continue at another. */
  readonly isLost?: boolean | undefined;
}

export interface LoadedSubmission {
  readonly submission: Submission;
  readonly task: PreparedTask;
  /** Set for a trial of a sweep. */
  readonly match?: TrialMatch | undefined;
}

export interface MatchedSweep {
  readonly entries: readonly LoadedSubmission[];
  /** The id of the group with this code and data, which is new if there is none. */
  readonly sweepId: string;
  /** That group's runs. */
  readonly group: readonly TrialRun[];
  /** The runs of this sweep's name with values that the submission does not have. */
  readonly unlisted: readonly TrialRun[];
  readonly inputs: InputsComparer;
}

type TrialSubmission = Submission & { readonly trial: NonNullable<Submission["trial"]> };

/** Gives each trial its number, name and folder, and finds the run that has done its work. It changes nothing. */
export async function matchTrials(
  account: Account,
  runs: readonly InternalOverview[],
  loaded: readonly LoadedSubmission[],
  options: RunOptions,
): Promise<MatchedSweep> {
  const submissions = loaded.map(({ submission }) => submission as TrialSubmission);
  const wanted = loaded.map(({ submission, task }) => ({
    values: submission.trial?.values ?? {},
    task,
    to: submission.to,
  }));
  const [{ trial, origin }] = submissions as [TrialSubmission];
  const history = trialsNamed(runs, trial.sweep, origin);
  const comparer = new TrialComparer(account, options);
  const mended = options.onlyFailed ? history[0] : undefined;
  const isSame = async (run: TrialRun, one: WantedTrial): Promise<boolean> =>
    (mended !== undefined && isInSameGroup(mended, run)) || comparer.hasCodeAndData(run, one);
  const runsWith = indexByValues(history);
  /** The unclaimed matches of each combination of values, the best last. */
  const candidates = new Map<string, TrialMatch[]>();
  const matches: TrialMatch[] = [];
  for (const one of wanted) {
    const key = JSON.stringify(one.values);
    if (!candidates.has(key)) {
      const alike = runsWith(one.values).filter((run) => comparer.hasValues(run, one));
      candidates.set(
        key,
        (await matchesOf(account, alike.sort(newestFirst), one, isSame, options)).reverse(),
      );
    }
    matches.push(candidates.get(key)?.pop() ?? { attempts: [], same: [] });
  }
  const claimed = new Set(matches.flatMap(({ attempts }) => attempts));
  const unlisted = history.filter((run) => !claimed.has(run));
  const same = new Set(matches.flatMap((match) => match.same));
  const first = wanted[0] as WantedTrial;
  const newest =
    mended ?? history.find((run) => same.has(run)) ?? (await findWithCode(comparer, unlisted, first));
  const group = history.filter((run) => newest !== undefined && isInSameGroup(newest, run));
  const twin = mended ? await findWithCode(comparer, group, first) : newest;
  const versionOf = ({ record }: TrialRun): number => parseTrialCode(record.trial.code).version;
  const version = twin ? versionOf(twin) : 1 + group.reduce((most, run) => Math.max(most, versionOf(run)), 0);
  const numbers = numbersFor(matches, history, unlisted);
  const entries: LoadedSubmission[] = [];
  for (const [at, submission] of submissions.entries()) {
    const [match, number, { task }] = [
      matches[at] as TrialMatch,
      numbers[at] as number,
      wanted[at] as WantedTrial,
    ];
    const name = trialNameOf(trial.sweep, number);
    const code = formatTrialCode({ version, listing: await comparer.inputs.listingOf(task) });
    const placed: Submission = {
      ...submission,
      trial: { ...submission.trial, number, code, position: submission.trial.number },
      to: folderFor(submission, match, name, options),
      load: async (access, salt) => sealedWithName(access, await submission.load(access, salt), name),
    };
    entries.push({ submission: placed, task: withName(task, name), match });
  }
  const sweepId = newest?.record.trial.sweepId ?? crypto.randomUUID();
  return { entries, sweepId, group, unlisted, inputs: comparer.inputs };
}

async function findWithCode(
  comparer: TrialComparer,
  runs: readonly TrialRun[],
  wanted: WantedTrial,
): Promise<TrialRun | undefined> {
  for (const run of runs) if (await comparer.hasCodeAndData(run, wanted)) return run;
  return undefined;
}

/**
 * Returns a match for each number that has had these values, the best first. There are several if a command lists a value
 * twice, or if release 0.5.0 has renumbered them.
 */
async function matchesOf(
  account: Account,
  alike: readonly TrialRun[],
  wanted: WantedTrial,
  isSame: (run: TrialRun, wanted: WantedTrial) => Promise<boolean>,
  options: RunOptions,
): Promise<TrialMatch[]> {
  const matches: TrialMatch[] = [];
  for (const attempts of Map.groupBy(alike, ({ record }) => record.trial.number).values()) {
    const same: TrialRun[] = [];
    for (const run of attempts) if (await isSame(run, wanted)) same.push(run);
    matches.push({ attempts, same, ...(await findRunToFollow(account, same, wanted, options)) });
  }
  const rankOf = ({ follows, same }: TrialMatch): number => (follows ? 0 : same.length > 0 ? 1 : 2);
  return matches.sort((one, other) => rankOf(one) - rankOf(other));
}

async function findRunToFollow(
  account: Account,
  same: readonly TrialRun[],
  { task: loaded, to }: WantedTrial,
  { rerun, resume, ifRunning, signal = new AbortController().signal }: RunOptions,
): Promise<Pick<TrialMatch, "follows" | "doneIn" | "isLost">> {
  const [newest] = same;
  if (newest === undefined) return {};
  const task = withName(loaded, newest.name);
  const active = same.find(({ isActive, end }) => isActive && end === undefined);
  if (active !== undefined) {
    const hasOtherLimits = async () => (await compareWork(account, active.record, task, signal)) !== "same";
    return ifRunning === "replace" && (rerun || (await hasOtherLimits())) ? {} : { follows: active };
  }
  if (rerun) return {};
  for (const run of same) {
    const kept = await findResult(account, run, to, signal);
    if (kept !== undefined) return { follows: run, ...kept };
    // The user has rejected the results before this one.
    if (run.record.trial.isRerun) break;
  }
  const last = resume ? undefined : await unfinishedRun(account, [newest], task, signal);
  return last?.is === "lost" ? { follows: newest, isLost: true } : {};
}

/** Returns undefined unless a run has succeeded and its result can be had, or nobody can tell yet how it has ended. */
async function findResult(
  account: Account,
  run: TrialRun,
  to: string | undefined,
  signal: AbortSignal,
): Promise<Pick<TrialMatch, "doneIn"> | undefined> {
  const { record } = run;
  const { files } = account.host;
  if (record.isDelivered && files.deliver !== undefined) {
    if (record.end?.kind !== "succeeded") return undefined;
    // After `fetch --to`, the record names only the copy.
    for (const folder of new Set([to && beside(to, run.name), record.folder])) {
      const copy = folder === undefined ? undefined : await files.outputCopy({ ...record, folder });
      if (copy !== undefined && copy.salt === record.run?.spec.salt) return { doneIn: folder };
    }
    return undefined;
  }
  if (run.tasks.length === 0 || isResultGone(account, run)) return undefined;
  if (record.end?.outcome !== undefined) return record.end.kind === "succeeded" ? {} : undefined;
  if (run.state !== "completed" && (record.end !== undefined || stopRequestOf(record))) return undefined;
  try {
    // Nobody has seen the end, so ask the provider.
    const isSuccess = await hasSucceeded(account, { ...run, supervisor: undefined }, signal);
    return isSuccess ? {} : undefined;
  } catch (error) {
    if (!isDekuperError(error)) throw error;
    return error.retryable && !record.isClosed ? {} : undefined;
  }
}

function numbersFor(
  matches: readonly TrialMatch[],
  history: readonly TrialRun[],
  unlisted: readonly TrialRun[],
): number[] {
  const numberOf = ({ record }: TrialRun): number => record.trial.number;
  const followed = matches.flatMap(({ follows }) => follows ?? []);
  const taken = new Set([...followed, ...unlisted.filter(({ isActive }) => isActive)].map(numberOf));
  let highest = history.reduce((most, run) => Math.max(most, numberOf(run)), 0);
  return matches.map(({ follows, attempts: [last] }) => {
    if (follows !== undefined) return numberOf(follows);
    const number = last === undefined || taken.has(numberOf(last)) ? ++highest : numberOf(last);
    taken.add(number);
    return number;
  });
}

/** A trial stays in its folder, unless the user has chosen one, or its work has changed and starts over. */
function folderFor(
  { to, results }: Submission,
  { follows, doneIn, same, attempts }: TrialMatch,
  name: string,
  { resume }: RunOptions,
): string | undefined {
  if (to === undefined) return undefined;
  const own = doneIn ?? (follows ?? same[0] ?? (resume ? attempts[0] : undefined))?.record.folder;
  const isOwn =
    own !== undefined && !results?.isChosen && (follows !== undefined || baseNameOf(own) === name);
  return isOwn ? own : beside(to, name);
}

const beside = (path: string, name: string): string => path.replace(/[^/\\]*$/, name);

/** The order is then out of date, but a trial is encrypted anew for its launch. */
const withName = (task: PreparedTask, name: string): PreparedTask => ({
  ...task,
  spec: { ...task.spec, name },
});

async function sealedWithName(
  { key }: AccountSigner,
  task: PreparedTask,
  name: string,
): Promise<PreparedTask> {
  if (task.spec.name === name) return task;
  return { ...task, ...(await encryptSpecForOrder(key, { ...task.spec, name }, task.prepaid)) };
}
