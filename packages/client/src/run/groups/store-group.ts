import { type Hex, sha256, stringToBytes } from "viem";
import type { GroupSubmission } from "../../model/group-submission.ts";
import type { Account } from "../account.ts";
import type { DecidedRuns } from "../decision.ts";
import type { Amount, Origin, RunRecord } from "../record.ts";
import { concealUnorderedRecords } from "../secrets.ts";
import type { TrialRun } from "./group.ts";
import type { MatchedSweep } from "./match-trials.ts";
import { type GroupRecord, kindOf, type MemberEntry, withNewMembers } from "./record.ts";
import { countStops } from "./stop-flags.ts";

/** Admits `records` with one write. A repeated sweep joins them with the trials that it keeps, and the others with their code. */
export async function storeGroup(
  account: Account,
  id: string,
  records: readonly RunRecord[],
  { entries: [first], matched }: Pick<DecidedRuns, "entries" | "matched">,
): Promise<void> {
  const { trial, replica, origin } = first?.submission ?? {};
  if (trial === undefined || origin === undefined) return;
  const concealed = new Map<Hex, RunRecord>();
  for (const [consumer, own] of Map.groupBy(records, (record) => record.consumer))
    for (const record of await concealUnorderedRecords(own, account.access(consumer).key))
      concealed.set(record.id, record);
  const submittedAt = account.host.clock.now();
  const joining = matched === undefined ? [] : joiningTrialsOf(matched);
  const submission =
    matched && (await submissionOf(account, id, { records, joining, origin, at: submittedAt }));
  await account.groups.update(id, (stored) => {
    const earlier = stored?.members ?? [];
    const group: GroupRecord = {
      ...stored,
      id,
      kind: kindOf({ ...trial, replica }),
      name: trial.sweep,
      origin,
      submittedAt,
      submission,
      maxParallel: trial.maxParallel,
      budget: totalOf([
        earlier.length > 0 ? stored?.budget : "0",
        ...records.map(({ budget }) => budget?.amount),
      ]),
      members: matched && submission ? resubmitted(earlier, joining, matched, submission) : earlier,
      templates: stored?.templates ?? [],
    };
    return withNewMembers(
      group,
      records.map((record) => concealed.get(record.id) as RunRecord),
    );
  });
  for (const { record } of joining)
    if ((await account.host.store.load(record.id))?.trial?.sweepId !== id)
      await account.update(record.id, (now) => ({
        ...now,
        trial: now.trial && { ...now.trial, sweepId: id },
      }));
  for (const { follows, doneIn } of matched?.entries.flatMap(({ match }) => match ?? []) ?? [])
    if (follows !== undefined && doneIn !== undefined && doneIn !== follows.record.folder)
      await account.update(follows.record.id, (now) => ({ ...now, folder: doneIn }));
}

async function submissionOf(
  account: Account,
  id: string,
  known: { records: readonly RunRecord[]; joining: readonly TrialRun[]; origin: Origin; at: number },
): Promise<GroupSubmission> {
  const { records, joining, origin, at } = known;
  const { stops: before = 0 } = (await account.groups.load(id))?.submission ?? {};
  const waiting = joining.filter(({ isActive, tasks }) => isActive && tasks.length === 0);
  return {
    at,
    size: new Set([...records, ...joining].map(({ name }) => name)).size,
    launches: new Set([...records, ...waiting].map(({ name }) => name)).size,
    // Nobody knows the id of a new group, so none of its flags is set.
    stops: joining.length === 0 ? before : await countStops(account.access(), id, before),
    project: sha256(stringToBytes(origin.project ?? origin.startedIn ?? "")).slice(0, 18),
  };
}

const totalOf = (amounts: readonly (Amount | undefined)[]): Amount | undefined =>
  amounts.includes(undefined) ? undefined : `${amounts.reduce((sum, one) => sum + BigInt(one ?? 0), 0n)}`;

const joiningTrialsOf = ({ group, entries }: MatchedSweep): TrialRun[] => [
  ...new Set([
    ...group,
    ...entries.flatMap(({ match }) => [...(match?.same ?? []), match?.follows ?? []].flat()),
  ]),
];

function resubmitted(
  earlier: readonly MemberEntry[],
  joining: readonly TrialRun[],
  { entries, unlisted }: MatchedSweep,
  { at, stops }: GroupSubmission,
): MemberEntry[] {
  const followed = new Set(entries.flatMap(({ match }) => match?.follows ?? []));
  const dropped = new Set(unlisted);
  const members = new Map(earlier.map((entry) => [entry.id, entry]));
  for (const run of joining) {
    const { id, trial } = run.record;
    // A member that is submitted again outlives the stops that its supervisor has not seen.
    const asked = followed.has(run)
      ? { submittedAt: at, ...(stops && { stops }) }
      : { submittedAt: trial.submittedAt };
    members.set(id, { ...members.get(id), id, ...asked, isDropped: dropped.has(run) || undefined });
  }
  return [...members.values()];
}
