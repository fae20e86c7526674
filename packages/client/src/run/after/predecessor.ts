/** Finds the run or the group that a task's `after` names, and the runs from which those have inherited. */

import { DekuperError, isDekuperError, msg, setting, type TaskSpec } from "@dekuper/protocol";
import { concat, type Hex, sha256 } from "viem";
import { fetchGaps } from "../../data/fetch-gaps.ts";
import { signedResults } from "../../data/fetch-result.ts";
import { fetchSpec } from "../../data/fetch-spec.ts";
import { inheritedIdsOf } from "../../model/inheritance.ts";
import { judgeEnd } from "../../model/verdict.ts";
import type { PreparedTask } from "../../task/task.ts";
import type { Account } from "../account.ts";
import { findRunByNameOrId } from "../find-run.ts";
import { isGroup, type NameMatcher, pickRunOrGroup, type RunGroup } from "../groups/group.ts";
import { hasName } from "../namesakes.ts";
import { type InternalOverview, overviewOf, recordIn } from "../overview.ts";
import { runsMeantIn } from "../projects.ts";
import type { Origin, RunEnd, RunRecord } from "../record.ts";
import { belongsToProject } from "../saved-work.ts";
import { revealSharedSecrets } from "../secrets.ts";
import { type Submission, shortIdOf } from "../submission.ts";

export interface Ancestor {
  readonly run: InternalOverview;
  /** Missing if another machine ordered the run, and its provider no longer has it. */
  readonly spec: TaskSpec | undefined;
}

/** Unlike `id`, this does not change when a waiting run is ordered. */
export const stableIdOf = ({ record, taskId }: InternalOverview): Hex => record?.id ?? taskId;

export const describeRun = (run: InternalOverview): string => `${run.name} (${shortIdOf(run)})`;

/** Tells whether a run comes from the same repository. Its steps may lie in different folders. */
export const sharesRepository = (record: Pick<RunRecord, "origin">, origin: Origin): boolean =>
  belongsToProject(record, origin) || (origin.root !== undefined && record.origin.root === origin.root);

/** Returns the newest run that this name means in the task's project, or else the run with this id. */
export function pickPredecessor(
  account: Account,
  runs: readonly InternalOverview[],
  named: string,
  task: PreparedTask,
  origin: Origin,
  isCalled: NameMatcher = hasName,
): InternalOverview {
  // `main.py train` and `main.py test` have the same name, and a second try of the test must not follow the first.
  const isEarlierTry = ({ record, end, isActive, name }: InternalOverview): boolean => {
    if (name !== task.spec.name || record?.task?.after !== named || end?.kind === "succeeded") return false;
    const { command } = revealSharedSecrets(record.task, task, account.access(record.consumer).key).spec;
    return !isActive || command.join("\0") === task.spec.command.join("\0");
  };
  const called = runs
    .filter((run) => (run.isListed || run.isActive) && isCalled(run, named) && !isEarlierTry(run))
    .sort((one, other) => submittedAt(other) - submittedAt(one));
  const own = runsMeantIn(called, named, origin);
  return (
    own.find(({ record }) => record && sharesRepository(record, origin)) ??
    own[0] ??
    findRunByNameOrId(runs, named, undefined, origin)
  );
}

/** What a task's `after` means: one run, or the members of a group. */
export interface Predecessors {
  /** For a group, a digest of its members' ids. */
  readonly id: Hex;
  readonly runs: readonly InternalOverview[];
  readonly isGroup: boolean;
  /** Members that have not succeeded, and that the group's last submission did not ask for. */
  readonly dropped?: readonly InternalOverview[];
}

/** Like `pickPredecessor`, but the name may mean a group. */
export function pickPredecessors(
  account: Account,
  runs: readonly InternalOverview[],
  named: string,
  task: PreparedTask,
  { origin, trial }: Pick<Submission, "origin" | "trial">,
): Predecessors {
  // A repeated sweep must not follow itself.
  const isOther = ({ name, members }: RunGroup): boolean =>
    name !== trial?.sweep || members.every(({ run }) => recordIn(run)?.task?.after !== named);
  const found = pickRunOrGroup(
    runs,
    named,
    (all, isCalled) => pickPredecessor(account, all, named, task, origin, isCalled),
    isOther,
  );
  if (!isGroup(found)) return { id: stableIdOf(found), runs: [found], isGroup: false };
  const all: InternalOverview[] = found.members.map(({ run }) => run);
  const dropped = all.filter(
    ({ record, end }) => record?.trial?.isDropped && end && end.kind !== "succeeded",
  );
  const members = all.filter((run) => !dropped.includes(run));
  return { id: sha256(concat(members.map(stableIdOf))), runs: members, isGroup: true, dropped };
}

/** Loads the runs to which a task is pinned. */
export async function loadPredecessors(
  account: Account,
  inherits: NonNullable<TaskSpec["inherits"]>,
): Promise<Predecessors> {
  const runs = await Promise.all(inheritedIdsOf({ inherits }).map((id) => loadRun(account, id)));
  return { id: inherits.run, runs, isGroup: inherits.members !== undefined };
}

export function describePredecessors({ runs, isGroup }: Predecessors): string {
  const [first] = runs as [InternalOverview];
  return isGroup
    ? `${first.sweep} (${runs.length} trial${runs.length === 1 ? "" : "s"})`
    : describeRun(first);
}

/** Unix time, milliseconds. */
export const submittedAt = ({ record, orderedAt }: InternalOverview): number =>
  record?.createdAt ?? orderedAt * 1000;

export async function loadRun(account: Account, id: Hex): Promise<InternalOverview> {
  const record = await account.host.store.load(id);
  if (record !== undefined) return account.overview(record);
  const order = await account.access().market.run(id);
  return overviewOf({ key: account.access(order.consumer).key, tasks: [order] }, account.now());
}

/** Returns false while a run is still going. Throws `WRONG_STATE` if it has ended without success. */
export async function hasSucceeded(
  account: Account,
  run: InternalOverview,
  signal: AbortSignal,
): Promise<boolean> {
  const { supervisor, isActive, record, leases } = run;
  let end: RunEnd | undefined = run.end;
  if (end?.kind === "succeeded" && record?.isDelivered) return true;
  if (supervisor !== undefined && end?.outcome === undefined) return false;
  if ((end?.outcome === undefined || end.kind === "succeeded") && leases.length > 0) {
    // Nobody here has seen the result, and a kept machine's lease outlasts it.
    const access = { ...account.access(run.consumer), run: record?.run ?? run };
    const results = await signedResults(access.market, access.links, access.run, signal).catch(
      (error: unknown) => {
        const mayLack = end?.outcome === undefined && (isActive || run.state !== "completed");
        if (isDekuperError(error) && mayLack) return [];
        throw error;
      },
    );
    if (results.length > 0 && results.every(({ result }) => result.statement.outcome === "Success")) {
      const gaps = await fetchGaps(access, results, signal);
      end = judgeEnd<RunEnd>({ kind: "succeeded", words: "", at: account.now() }, gaps);
    }
  }
  if (end?.kind === "succeeded") return true;
  if (isActive && end === undefined) return false;
  const first = run.sweep ? `Repeat or resume the sweep ${run.sweep} first` : "Run or resume it first";
  const remedy = msg`${first}. To use what it has written anyway, add run://${shortIdOf(run)}/PATH with ${setting("inputs")}.`;
  throw new DekuperError(
    "WRONG_STATE",
    `${describeRun(run)} did not succeed, so nothing was ordered after it. ${end?.words ?? ""}`.trim(),
    {
      details: { field: "after", after: run.id },
      hint: leases.length > 0 ? remedy : run.sweep ? `${first}.` : "Run it first.",
    },
  );
}

/** Returns some runs, after all that they have inherited from, oldest first. */
export async function ancestryOf(
  account: Account,
  runs: readonly InternalOverview[],
  signal: AbortSignal,
): Promise<Ancestor[]> {
  const own = await Promise.all(runs.map(async (run) => ({ run, spec: await specOf(account, run, signal) })));
  const earlier: Ancestor[] = [];
  // The members of a group mostly follow the same run.
  for (const [one] of Map.groupBy(own, ({ spec }) => spec?.inherits?.run).values())
    earlier.push(...(await earlierRunsOf(account, one as Ancestor, signal)));
  return [...new Map([...earlier, ...own].map((one) => [one.run.id, one])).values()];
}

async function earlierRunsOf(
  account: Account,
  { run, spec }: Ancestor,
  signal: AbortSignal,
): Promise<Ancestor[]> {
  const { inherits } = spec ?? {};
  if (inherits === undefined) return [];
  if (run.record?.task !== undefined)
    return ancestryOf(account, (await loadPredecessors(account, inherits)).runs, signal);
  // The id of a record means nothing on another machine.
  const runs = await account.list();
  const earlier = (inherits.ancestors ?? []).map(async (id) => {
    const run = runs.find((one) => one.id === id) ?? {
      ...(await loadRun(account, id.slice(0, 66) as Hex)),
      id,
    };
    return { run, spec: await specOf(account, run, signal) };
  });
  return Promise.all(earlier);
}

async function specOf(
  account: Account,
  { record, consumer, leases: [lease], order }: InternalOverview,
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
export function awaitedRuns(
  runs: readonly InternalOverview[],
  spec: TaskSpec | undefined,
): InternalOverview[] {
  const ids = new Set(inheritedIdsOf(spec ?? {}));
  if (ids.size === 0) return [];
  const awaited = runs.filter((run) => ids.has(stableIdOf(run)) && run.isActive && run.phase !== "warm");
  return [...new Set(awaited.flatMap((run) => [run, ...awaitedRuns(runs, run.record?.task?.spec)]))];
}
