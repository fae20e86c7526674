/** Deleting a member frees its files. Its group has still paid for it, and has still succeeded or failed with it. */

import type { EndKind } from "../../model/ends.ts";
import type { InternalOverview } from "../overview.ts";

/** What the deleted members of a group add to its total and its outcome. */
export interface DeletedMembers {
  /** Of all deleted attempts, in token base units. */
  readonly cost: bigint;
  /** How the last attempt ended, for each member that has no attempt left. */
  readonly ends: readonly EndKind[];
}

/** `listed` must include the deleted runs, as `listAll` and `listBilled` do. `remaining` are the group's other runs. */
export function deletedMembersOf(
  listed: readonly InternalOverview[],
  groupId: string,
  remaining: readonly { readonly name: string }[],
): DeletedMembers {
  const deleted = listed
    .filter(({ record }) => record?.deletion?.groupId === groupId)
    .sort((one, other) => (one.record?.createdAt ?? 0) - (other.record?.createdAt ?? 0));
  const counted = deleted.filter(({ record }) => !record?.deletion?.isDropped);
  const ends = new Map(counted.map(({ name, end }) => [name, end?.kind ?? "unknown"] as const));
  for (const { name } of remaining) ends.delete(name);
  return { cost: deleted.reduce((sum, { cost }) => sum + cost, 0n), ends: [...ends.values()] };
}
