/** Tells cheaply whether a run's overview has gone out of date. */

import type { Account } from "../account.ts";
import type { InternalOverview } from "../overview.ts";

/** Tells whether a process on this machine keeps the run's record current, so that `hasChanged` needs no RPC call. */
export const isFollowedLocally = ({ record, phase, supervisor }: InternalOverview): boolean =>
  record?.phase === phase && supervisor !== undefined && !supervisor.isController;

/** Compares the phase, the number of conditions, and whether the run has a supervisor. */
export async function hasChanged(account: Account, before: InternalOverview): Promise<boolean> {
  const record = before.record && (await account.host.store.load(before.record.id));
  if (record === undefined) return (await account.access().market.run(before.taskId)).state !== before.state;
  if (isFollowedLocally(before))
    return (
      record.phase !== before.phase ||
      record.conditions?.length !== before.record?.conditions?.length ||
      (await account.host.locks.supervisorOf(record)) === undefined
    );
  const { phase, supervisor, conditions } = await account.overview(record);
  return (
    phase !== before.phase ||
    conditions.length !== before.conditions.length ||
    (supervisor === undefined) !== (before.supervisor === undefined)
  );
}
