/** Adds a controller to the proposal of a task with roles. It supervises all members, with one allowance. */

import { mergeProviderChoices } from "../../model/provider-choice.ts";
import type { Account } from "../account.ts";
import { proposeManaged } from "../managed/proposal.ts";
import type { RunOptions } from "../submission.ts";
import type { MemberStart, ProposedGroup } from "./proposed-group.ts";

export async function proposeManagedGroup(
  account: Account,
  starts: readonly MemberStart[],
  budget: bigint | undefined,
  options: RunOptions,
  price: (starts: readonly MemberStart[]) => Promise<ProposedGroup>,
): Promise<ProposedGroup> {
  const [lead, ...others] = starts.map(({ task }) => task) as [MemberStart["task"], ...MemberStart["task"][]];
  const { group, members, ...proposal } = await proposeManaged(
    account.access(),
    { ...lead, budget },
    { ...options, others },
    async ({ choice: { controllers } = {} }) => {
      const apart = starts.map(({ task: { hubLogin: _, ...task }, ...start }) => ({
        ...start,
        task: { ...task, choice: mergeProviderChoices(task.choice, { never: controllers, controllers }) },
      }));
      const group = await price(apart);
      const members = group.members.map(({ proposal, task }) => ({ ...proposal, task }));
      return { ...group.proposal, group, members };
    },
  );
  // In a lab, each member may have got a default budget.
  const funded = group.members.map((member, at) => ({ ...member, task: members[at]?.task ?? member.task }));
  return { proposal, members: funded };
}
