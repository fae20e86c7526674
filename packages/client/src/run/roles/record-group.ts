/** Stores the records of a group that the user has confirmed, and hands them to their controller if they have one. */

import { taskIdOf } from "@dekuper/protocol";
import type { Hex } from "viem";
import { addressOf } from "../../transport/signer.ts";
import type { Account } from "../account.ts";
import { recordNewRun } from "../admission-effects.ts";
import type { InitialConsent } from "../consent/at-admission.ts";
import { beginDelegation } from "../managed/delegate.ts";
import { withPrivateAllowance } from "../managed/resume.ts";
import type { RunHandle } from "../run-handle.ts";
import type { RunOptions } from "../submission.ts";
import { GroupHandle } from "./group-handle.ts";
import type { ProposedGroup, ProposedMember } from "./proposed-group.ts";

export async function recordGroup(
  account: Account,
  { members, proposal }: ProposedGroup,
  consents: readonly InitialConsent[],
  isAdded = false,
  options: RunOptions,
): Promise<GroupHandle> {
  const together = { runs: members.length, from: members.map(({ resumes }) => resumes) };
  const delegation =
    proposal.controller && (await beginDelegation(account, proposal.controller, together, options));
  const handles: RunHandle[] = [];
  try {
    const begun: ProposedMember[] = [];
    for (const member of members) {
      const { submission } = member.entry;
      const start =
        delegation?.startOf(member) ??
        withPrivateAllowance(account, member, submission, options, begun[0]?.access);
      begun.push({ ...member, ...(await start) });
    }
    const ids = begun.map(({ access, task }) =>
      taskIdOf(access.market.network.deployment, addressOf(access), task.order),
    );
    // The replicas of a role share one copy of their inputs.
    const copies = new Map<string, { readonly sweepId: string; inputs: Hex | undefined }>();
    for (const [at, member] of begun.entries()) {
      const { submission } = member.entry;
      const { budget: _, ...replica } = submission.replica;
      const shared = copies.get(replica.role) ?? { sweepId: ids[0] as Hex, inputs: undefined };
      copies.set(replica.role, shared);
      const own = { ...submission, trial: { ...submission.trial, replica: { ...replica, members: ids } } };
      const how = { isAdded, shared, consent: consents[at] };
      handles.push(
        await recordNewRun(account, own, member, member.proposal, how, { ...options, onEvent: undefined }),
      );
    }
    await delegation?.launch(
      ids,
      members.map(({ task }) => task),
    );
  } catch (error) {
    // The first error is the one to report. The next command cancels runs whose controller was never ordered.
    if (!delegation) await Promise.allSettled(handles.map((handle) => handle.stop()));
    throw error;
  } finally {
    delegation?.release();
  }
  const [lead, ...others] = handles as [RunHandle, ...RunHandle[]];
  await lead.release();
  const admission = { isNew: true, task: proposal.task, proposal };
  const group = new GroupHandle(account, lead.id, options, admission, others);
  await group.claim();
  return group;
}
