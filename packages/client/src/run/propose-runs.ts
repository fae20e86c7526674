/** Finds what the new runs of a submission start from, and prices them. Nothing is stored or ordered. */

import { closedAllowanceError } from "../account/allowance-return.ts";
import { encryptSpecForOrder, type PreparedTask } from "../task/task.ts";
import type { Account } from "./account.ts";
import { withGasChecked } from "./admission-gas.ts";
import { withEarlierFileWarnings } from "./after/earlier-files.ts";
import type { LoadedSubmission } from "./groups/match-trials.ts";
import { startingPointsOf } from "./groups/resume-trials.ts";
import { proposeManaged, requireDistinctLabels } from "./managed/proposal.ts";
import type { InternalOverview } from "./overview.ts";
import { type Proposal, proposeOrder } from "./proposal.ts";
import type { ProposedRuns } from "./proposed-runs.ts";
import { proposeGroup } from "./roles/proposal.ts";
import { areReplicas } from "./roles/proposed-group.ts";
import { findResumableRun, proposeWarmMachine, type StartingPoint } from "./starting-point.ts";
import { mayWait, type RunOptions, reportActivity } from "./submission.ts";

/** Returns undefined unless the submission is a single run that fits one of its project's kept machines. */
export async function proposeKeptMachine(
  account: Account,
  runs: readonly InternalOverview[],
  entry: LoadedSubmission,
  options: RunOptions,
): Promise<ProposedRuns | undefined> {
  if (entry.submission.trial || options.resume) return undefined;
  const warm = await proposeWarmMachine(account, runs, entry, options);
  return warm && withGasChecked(account, { proposal: warm.proposal, members: [{ ...warm, entry }] });
}

/** Trials share one search for offers and one price. `trials` says how many runs the price is for. */
export function proposeRuns(
  account: Account,
  runs: readonly InternalOverview[],
  entries: readonly LoadedSubmission[],
  options: RunOptions,
  how: Pick<Proposal, "stopped" | "trials">,
): Promise<ProposedRuns> {
  return withGasChecked(account, priceRuns(account, runs, entries, options, how));
}

async function priceRuns(
  account: Account,
  runs: readonly InternalOverview[],
  entries: readonly LoadedSubmission[],
  options: RunOptions,
  { stopped, trials }: Pick<Proposal, "stopped" | "trials">,
): Promise<ProposedRuns> {
  if (options.managed) requireDistinctLabels(entries.map(({ task }) => task.spec.name));
  if (areReplicas(entries)) return proposeGroup(account, runs, entries, stopped, options);
  const starts = await startingPointsOf(account, runs, entries, options);
  const [{ submission }, { access, task: first, resume }] = [entries[0], starts[0]] as [
    LoadedSubmission,
    StartingPoint,
  ];
  const task = submission.trial
    ? { ...first, ...(await encryptSpecForOrder(access.key, first.spec, first.prepaid)) }
    : first;
  const waits = mayWait(submission, task, options) || options.waitIfBusy === true;
  const advised = await withEarlierFileWarnings(account, task, submission.origin);
  await reportActivity(options, options.storesAtOnce ? "reading the prices" : "asking providers");
  const how = { stopped, trials, waits, storesAtOnce: options.storesAtOnce, signal: options.signal };
  const proposing = (own: PreparedTask) => proposeOrder(account, access, own, how);
  const [priced, unused] = await Promise.all([
    options.managed ? proposeManaged(account.access(), advised, options, proposing) : proposing(advised),
    options.resume || submission.trial
      ? undefined
      : findResumableRun(account, runs, task.spec.name, submission),
  ]);
  const isShort = priced.problem?.code === "INSUFFICIENT_FUNDS";
  const problem = (isShort ? await closedAllowanceError(account.access()) : undefined) ?? priced.problem;
  const proposal = { ...priced, problem, resume, unused };
  const members = entries.map((entry, at) => ({
    ...(starts[at] as StartingPoint),
    ...(at === 0 && { task: proposal.task }),
    entry,
    proposal,
  }));
  return { proposal, members };
}

/** Searches again for saved work, which is final only once the replaced runs have ended. The agreed prices stay. */
export async function withFinalSavedWork(
  account: Account,
  { proposal, members }: ProposedRuns,
  options: RunOptions,
): Promise<ProposedRuns> {
  const entries = members.map(({ entry }) => entry);
  const starts = await startingPointsOf(account, await account.list(), entries, options);
  return {
    proposal,
    members: members.map(({ entry, proposal: own, task: { budget } }, at) => {
      const start = starts[at] as StartingPoint;
      return { ...start, task: { ...start.task, budget }, entry, proposal: own };
    }),
  };
}
