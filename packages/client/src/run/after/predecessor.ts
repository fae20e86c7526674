/** Finds the run that a task's `after` names, and the runs from which that one has inherited. */

import { DekuperError, isDekuperError, type TaskSpec } from "@dekuper/protocol";
import { msg, setting } from "@dekuper/protocol/internal";
import type { Hex } from "viem";
import { signedResults } from "../../data/fetch-result.ts";
import { fetchSpec } from "../../data/fetch-spec.ts";
import type { PreparedTask } from "../../task/task.ts";
import type { Account } from "../account.ts";
import { findRunByNameOrId } from "../find-run.ts";
import { hasName } from "../namesakes.ts";
import { overviewOf, type RunOverview } from "../overview.ts";
import { preferProject } from "../projects.ts";
import type { Origin, RunRecord } from "../record.ts";
import { belongsToProject } from "../saved-work.ts";
import { revealSharedSecrets } from "../secrets.ts";
import { shortIdOf } from "../submission.ts";

export interface Ancestor {
  readonly run: RunOverview;
  /** Missing if another machine ordered the run, and its provider no longer has it. */
  readonly spec: TaskSpec | undefined;
}

/** Unlike `id`, this does not change when a waiting run is ordered. */
export const stableIdOf = ({ record, taskId }: RunOverview): Hex => record?.id ?? taskId;

export const describeRun = (run: RunOverview): string => `${run.name} (${shortIdOf(run)})`;

/** Tells whether a run comes from the same repository. Its steps may lie in different folders. */
export const sharesRepository = (record: Pick<RunRecord, "origin">, origin: Origin): boolean =>
  belongsToProject(record, origin) || (origin.root !== undefined && record.origin.root === origin.root);

/** Returns the newest run with this name, preferring those of the task's repository, or else the run with this id. */
export function pickPredecessor(
  account: Account,
  runs: readonly RunOverview[],
  named: string,
  task: PreparedTask,
  origin: Origin,
): RunOverview {
  // `main.py train` and `main.py test` have the same name, and a second try of the test must not follow the first.
  const isEarlierTry = ({ record, end, isActive, name }: RunOverview): boolean => {
    if (name !== task.spec.name || record?.task?.after !== named || end?.kind === "succeeded") return false;
    const { command } = revealSharedSecrets(record.task, task, account.access(record.consumer).key).spec;
    return !isActive || command.join("\0") === task.spec.command.join("\0");
  };
  const called = runs
    .filter((run) => (run.isListed || run.isActive) && hasName(run, named) && !isEarlierTry(run))
    .sort((one, other) => submittedAt(other) - submittedAt(one));
  const own = preferProject(called, origin);
  return (
    own.find(({ record }) => record && sharesRepository(record, origin)) ??
    own[0] ??
    findRunByNameOrId(runs, named)
  );
}

/** Unix time, milliseconds. */
export const submittedAt = ({ record, orderedAt }: RunOverview): number =>
  record?.createdAt ?? orderedAt * 1000;

export async function loadRun(account: Account, id: Hex): Promise<RunOverview> {
  const record = await account.host.store.load(id);
  if (record !== undefined) return account.overview(record);
  const order = await account.access().market.run(id);
  return overviewOf({ key: account.access(order.consumer).key, tasks: [order] }, account.now());
}

/** Returns false while a run is still going. Throws `WRONG_STATE` if it has ended without success. */
export async function hasSucceeded(
  account: Account,
  run: RunOverview,
  signal: AbortSignal,
): Promise<boolean> {
  const { end, supervisor, isActive, record, leases } = run;
  if (end?.kind === "succeeded") return true;
  if (supervisor !== undefined && end?.outcome === undefined) return false;
  if (end?.outcome === undefined && leases.length > 0) {
    // Nobody here has seen the end, and a kept machine's lease outlasts it.
    const { market, links } = account.access(run.consumer);
    const results = await signedResults(market, links, record?.run ?? run, signal).catch((error: unknown) => {
      if (isDekuperError(error) && (isActive || run.state !== "completed")) return [];
      throw error;
    });
    const outcomes = results.map(({ result }) => result.statement.outcome);
    if (outcomes.length > 0 && outcomes.every((outcome) => outcome === "Success")) return true;
  }
  if (isActive && end === undefined) return false;
  const remedy = msg`Run or resume it first. To use what it has written anyway, add run://${shortIdOf(run)}/PATH with ${setting("inputs")}.`;
  throw new DekuperError(
    "WRONG_STATE",
    `${describeRun(run)} did not succeed, so nothing was ordered after it. ${end?.words ?? ""}`.trim(),
    { details: { field: "after", after: run.id }, hint: leases.length > 0 ? remedy : "Run it first." },
  );
}

/** Returns a run and all that it has inherited from, oldest first. */
export async function ancestryOf(
  account: Account,
  last: RunOverview,
  signal: AbortSignal,
): Promise<Ancestor[]> {
  const own = { run: last, spec: await specOf(account, last, signal) };
  const { inherits } = own.spec ?? {};
  if (inherits === undefined) return [own];
  if (last.record?.task !== undefined)
    return [...(await ancestryOf(account, await loadRun(account, inherits.run), signal)), own];
  // The id of a record means nothing on another machine.
  const runs = await account.list();
  const earlier = (inherits.ancestors ?? []).map(async (id) => {
    const run = runs.find((one) => one.id === id) ?? {
      ...(await loadRun(account, id.slice(0, 66) as Hex)),
      id,
    };
    return { run, spec: await specOf(account, run, signal) };
  });
  return [...(await Promise.all(earlier)), own];
}

async function specOf(
  account: Account,
  { record, consumer, leases: [lease], order }: RunOverview,
  signal: AbortSignal,
): Promise<TaskSpec | undefined> {
  const known = (record?.run ?? record?.task)?.spec;
  if (known !== undefined || lease === undefined) return known;
  // The plan says so if the spec is unknown.
  return fetchSpec({ ...account.access(consumer), lease, order, signal }).catch(
    () => void signal.throwIfAborted(),
  );
}

/** Returns the unfinished runs that a task waits for, directly or not. */
export function awaitedRuns(runs: readonly RunOverview[], spec: TaskSpec | undefined): RunOverview[] {
  const run = spec?.inherits && runs.find((one) => stableIdOf(one) === spec.inherits?.run);
  return run?.isActive && run.phase !== "warm" ? [run, ...awaitedRuns(runs, run.record?.task?.spec)] : [];
}
