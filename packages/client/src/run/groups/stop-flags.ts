/**
 * Lets any machine with the key stop the waiting members of a group, through [a flag on the chain](../managed/stop-flag.ts).
 *
 * A flag cannot be cleared, and a stopped group may be submitted again. So a group has a series of flags: a stop sets the first
 * that is clear, and a submission binds its members to the first that is clear.
 */

import { type Address, stringToHex } from "viem";
import type { Signer } from "../../transport/signer.ts";
import type { Host } from "../host.ts";
import { isStopFlagSet, stopFlagOf } from "../managed/stop-flag.ts";
import { type RunRecord, stopRequestOf } from "../record.ts";
import { entryOf } from "./record.ts";

type FlagReader = Pick<Signer, "key" | "market">;

interface GroupAccess {
  readonly host: Pick<Host, "store">;
  access(consumer: Address): FlagReader;
  update(id: RunRecord["id"], change: (record: RunRecord) => RunRecord): Promise<RunRecord>;
}

/** `stops` is the number of the group's flags before this one. */
export const groupFlagOf = ({ key }: FlagReader, groupId: string, stops: number): Address =>
  stopFlagOf(key, stringToHex(groupId), `group ${stops}`);

export const isGroupStopped = (signer: FlagReader, groupId: string, stops: number): Promise<boolean> =>
  isStopFlagSet(signer.market, groupFlagOf(signer, groupId, stops));

/** Returns how many of a group's flags are set. The first `known` are not read. */
export async function countStops(signer: FlagReader, groupId: string, known: number): Promise<number> {
  let stops = known;
  while (await isGroupStopped(signer, groupId, stops)) stops++;
  return stops;
}

/** Records a stop that another machine has left for a run's group. Returns true if the record did not know of it. */
export async function adoptGroupStop(account: GroupAccess, record: RunRecord): Promise<boolean> {
  const { id, consumer, trial, controller, task } = record;
  // A managed run has its controller's flags, and a replica follows its lead.
  if (trial === undefined || task === undefined || trial.replica || controller || stopRequestOf(record))
    return false;
  const group = await account.host.store.groups.load(trial.sweepId);
  const { stops = 0 } = (group && entryOf(group, id)) ?? {};
  if (!(await isGroupStopped(account.access(consumer), trial.sweepId, stops))) return false;
  const request = {
    id: crypto.randomUUID(),
    kind: "stop",
    why: { reason: "requested" },
    now: false,
  } as const;
  await account.update(id, (now) =>
    stopRequestOf(now) ? now : { ...now, wishes: [...now.wishes, request] },
  );
  return true;
}
