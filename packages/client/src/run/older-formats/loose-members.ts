/** Releases up to 0.6.0 stored no group record: each member named its group, and held a copy of what concerns all. */

import { folderOf } from "@dekuper/project/files";
import { withAnswer } from "../consent/recorded.ts";
import { type GroupRecord, kindOf } from "../groups/record.ts";
import type { RunRecord, Trial } from "../record.ts";

type Member = RunRecord & { readonly trial: Trial };

const askedAt = ({ trial, createdAt }: Member): number => trial.submittedAt ?? createdAt;

/** Release 0.5.0 gave each submission of a sweep a new id, but not a new folder. */
function keysOf(newestFirst: readonly Member[]): Map<string, string> {
  const [keys, byFolder] = [new Map<string, string>(), new Map<string, string>()];
  for (const { trial, folder, origin, consumer } of newestFirst) {
    if (trial.submittedAt !== undefined || trial.replica || folder === undefined) continue;
    const place = [consumer, trial.sweep, origin.project, folderOf(folder)].join("\0");
    const key = keys.get(trial.sweepId) ?? byFolder.get(place) ?? trial.sweepId;
    keys.set(trial.sweepId, key);
    if (!byFolder.has(place)) byFolder.set(place, key);
  }
  return keys;
}

/** Returns the groups that these runs form. It also serves runs that are known only from a controller's report. */
export function groupsOfLooseMembers(records: readonly RunRecord[]): GroupRecord[] {
  const newestFirst = records
    .filter((record): record is Member => record.trial !== undefined)
    .sort((one, other) => askedAt(other) - askedAt(one));
  const keys = keysOf(newestFirst);
  const byGroup = Map.groupBy(newestFirst, ({ trial }) => keys.get(trial.sweepId) ?? trial.sweepId);
  return [...byGroup].map(([id, members]): GroupRecord => {
    const [newest] = members as [Member];
    const amounts = members.flatMap(({ budget }) => (budget ? BigInt(budget.amount) : []));
    return {
      id,
      kind: kindOf(newest.trial),
      name: newest.trial.sweep,
      origin: newest.origin,
      submittedAt: askedAt(newest),
      maxParallel: newest.trial.maxParallel,
      budget: amounts.length < members.length ? undefined : `${amounts.reduce((sum, one) => sum + one, 0n)}`,
      exposures: members
        .toReversed()
        .flatMap(({ exposures = [] }) => exposures)
        .reduce(withAnswer, []),
      members: members
        .toSorted((one, other) => one.trial.number - other.trial.number || one.createdAt - other.createdAt)
        .map(({ id, trial: { submittedAt, isDropped } }) => ({ id, submittedAt, isDropped })),
      templates: [],
    };
  });
}

/** Returns the ids of the members that a task with roles was admitted with. Some have no record if that was interrupted. */
export const admittedMembersOf = ({ trial }: RunRecord): readonly string[] =>
  (trial?.replica as { readonly members?: readonly string[] } | undefined)?.members ?? [];
