/**
 * The members of a task with roles share the lead's deadline. A lead that is replaced gets its lost time back, and a lead can
 * be extended alone. Its supervisor then stores the new deadline in the group's record, and extends the replicas to it.
 */

import type { Account } from "../account.ts";
import { isOpenRequest, type RunRecord, stopRequestOf, unassignedSitesOf } from "../record.ts";
import { type ReplicaRecord, sharesDeadline } from "./members.ts";

/** Members start moments apart, which is not worth a transaction. */
export const DEADLINE_TOLERANCE_SECONDS = 30;

/** False while a member's time limit is about to change, or it has none. */
const isSteady = (record: RunRecord): boolean =>
  record.run !== undefined &&
  (record.end ?? record.pending ?? record.unsureUntil ?? stopRequestOf(record)) === undefined &&
  !unassignedSitesOf(record).some(Boolean) &&
  !record.wishes.some((request) => request.kind === "extend" && isOpenRequest(request));

/** Returns a text that changes whenever this machine has changed a member's time limit. */
export const timeLimitsKeyOf = (records: readonly RunRecord[]): string =>
  records.map((record) => [isSteady(record), record.run?.orders.at(-1), record.wishes.at(-1)?.id]).join();

/** `records` has the lead first. An extension is paid from the replica's own share of the budget, and is refused beyond it. */
export async function shareDeadline(account: Account, records: readonly ReplicaRecord[]): Promise<void> {
  const [lead, ...others] = records;
  if (lead === undefined || !isSteady(lead)) return;
  const replicas = others.filter((record) => isSteady(record) && sharesDeadline(record, lead));
  const [own, ...runs] = await Promise.all([lead, ...replicas].map((record) => account.overview(record)));
  const deadline = own?.timeLimitAt;
  if (deadline === undefined) return;
  await account.groups.update(lead.trial.sweepId, (group) =>
    group === undefined || group.deadline === deadline ? group : { ...group, deadline },
  );
  for (const [at, { timeLimitAt = deadline, extendedSeconds }] of runs.entries()) {
    const seconds = deadline - timeLimitAt;
    if (seconds <= DEADLINE_TOLERANCE_SECONDS) continue;
    const seen = replicas[at] as ReplicaRecord;
    const id = `deadline ${deadline} ${seen.run?.orders.at(-1)}`;
    const request = { id, kind: "extend", seconds, upTo: extendedSeconds + seconds } as const;
    // The user may have extended the whole group meanwhile.
    await account.update(seen.id, (now) =>
      timeLimitsKeyOf([now]) !== timeLimitsKeyOf([seen]) || now.wishes.some((one) => one.id === id)
        ? now
        : { ...now, wishes: [...now.wishes, request] },
    );
  }
}
