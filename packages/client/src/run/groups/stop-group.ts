/**
 * Stops a whole sweep or list, whichever machine has launched it.
 *
 * The flag is set before the members are looked up, and a supervisor reads it again after each launch. So either this machine
 * sees a member, or that member's supervisor sees the flag.
 */

import type { Account } from "../account.ts";
import { mayCostMore } from "../attention.ts";
import { setStopFlag } from "../managed/stop-flag.ts";
import type { InternalOverview } from "../overview.ts";
import type { RunRecord } from "../record.ts";
import { RunHandle } from "../run-handle.ts";
import type { RunOptions } from "../submission.ts";
import type { RunGroup } from "./group.ts";
import { countStops, groupFlagOf } from "./stop-flags.ts";
import { stopMany } from "./stop-many.ts";

export interface GroupStopOptions extends Pick<RunOptions, "signal" | "by" | "onEvent"> {
  /** Ends the billing immediately. The running members lose their latest output. */
  readonly now?: boolean | undefined;
}

const runsOf = ({ members, outdated }: RunGroup): InternalOverview[] => [
  ...members.map(({ run }) => run),
  ...outdated,
];

/** Sets the next flag of each group that these runs belong to. */
async function setFlags(account: Account, records: readonly RunRecord[], signal: AbortSignal): Promise<void> {
  for (const [id = "", members] of Map.groupBy(records, ({ trial }) => trial?.sweepId)) {
    const signer = account.access(members[0]?.consumer);
    const known = members.reduce((most, { trial }) => Math.max(most, trial?.submission?.stops ?? 0), 0);
    const flag = groupFlagOf(signer, id, await countStops(signer, id, known));
    await setStopFlag(account.signers[0].market, flag, signal);
  }
}

/**
 * Calls `stopRuns` with the runs of some groups, once no other machine can start more of them. If a flag cannot be set, as without
 * gas, this still stops the runs that have started, and then throws.
 */
export async function stopGroupsWith<Result>(
  account: Account,
  groups: readonly RunGroup[],
  stopRuns: (runs: readonly InternalOverview[]) => Promise<Result>,
  signal: AbortSignal = new AbortController().signal,
): Promise<Result> {
  const known = groups.flatMap(runsOf);
  const remote = known.flatMap(({ record }) => (record?.trial?.submission ? record : []));
  const relist = async (): Promise<InternalOverview[]> => {
    await setFlags(account, remote, signal);
    const ids = new Set(remote.map(({ trial }) => trial?.sweepId));
    const isRemoteMember = ({ record }: InternalOverview): boolean => ids.has(record?.trial?.sweepId);
    const listed = await account.listAll({ texts: groups.map(({ name }) => name), isUrgent: true });
    return [...known.filter((run) => !isRemoteMember(run)), ...listed.filter(isRemoteMember)];
  };
  const latest = remote.length === 0 ? Promise.resolve(known) : relist();
  const result = await stopRuns(await latest.catch(() => known)); // the error is thrown below
  await latest;
  // This machine has cancelled its own waiting members. The flag only tells those that can see the others.
  const cancelled = groups
    .map(runsOf)
    .filter((runs) => runs.some(({ tasks }) => tasks.length > 0))
    .flatMap((runs) => runs.find(({ isActive, tasks }) => isActive && tasks.length === 0)?.record ?? [])
    .filter(({ controller, trial }) => controller === undefined && trial?.replica === undefined);
  await setFlags(account, cancelled, signal).catch(() => undefined); // they go on offering a stop
  return result;
}

export function stopGroup(
  account: Account,
  group: RunGroup,
  { now, ...options }: GroupStopOptions,
): Promise<unknown> {
  const stopEach = async (runs: readonly InternalOverview[]): Promise<void> => {
    const stops = runs.map(async (run) => (await RunHandle.of(account, run, options)).stop({ now }));
    await Promise.allSettled(stops); // a failure is thrown once the other stops have finished
    await Promise.all(stops);
  };
  const why = { reason: "requested", by: options.by ?? "program" };
  const stopRuns = (runs: readonly InternalOverview[]) =>
    stopMany(account, runs.filter(mayCostMore), why, stopEach);
  return stopGroupsWith(account, [group], stopRuns, options.signal);
}
