import { lostTrustOf } from "../../lease/watch/trust-watch.ts";
import { type Condition, conditionOf } from "../../model/conditions.ts";
import type { ProviderChoice } from "../../model/provider-choice.ts";
import { leaseKey, type NodeLeaseRef } from "../../model/run.ts";
import { trustOf } from "../../transport/trust-gate.ts";
import type { Account } from "../account.ts";
import { exposedBy } from "../consent/recorded.ts";
import type { InternalOverview } from "../overview.ts";

/** Lets the runs of one list share their reads. */
const ENDORSEMENT_MAX_AGE_MS = 2_000;

/** Returns the choice by which to judge a run's nodes. Another machine's run may have admitted anyone, so only blocks count. */
export function recordedChoiceOf({ record }: InternalOverview): ProviderChoice | undefined {
  const isKnown = record?.run !== undefined && (record.task !== undefined || record.controller === undefined);
  return isKnown ? record.run?.choice : { trust: "anyone" };
}

/**
 * Adds a condition for each billed node that has lost trust. A run's supervisor records these too, but a kept
 * machine has none, and a controller learns of a change only when it is polled.
 */
export async function withCurrentTrust(account: Account, run: InternalOverview): Promise<InternalOverview> {
  if (!run.isActive) return run;
  const { taskId, record, controller, conditions } = run;
  const judge = async (lease: NodeLeaseRef, choice: ProviderChoice | undefined): Promise<Condition[]> => {
    const duty = { type: "trust", lease: leaseKey(lease) } as const;
    if (conditions.some((one) => one.type === duty.type && one.lease === duty.lease)) return [];
    const concern = await trustOf(account.signers[0])
      .concern(lease.node, choice, ENDORSEMENT_MAX_AGE_MS)
      .catch(() => undefined); // runs must be listed even if the policy cannot be read, which supervisors report
    if (concern === undefined) return [];
    const { error, trust } = lostTrustOf({ ...(record?.run ?? record?.task), taskId }, lease.node, concern);
    return [conditionOf({ ...duty, trust, since: account.now() }, error, taskId)];
  };
  const remedy = `It hosts the run's controller, which holds the budget. End that with \`dekuper stop ${taskId.slice(0, 10)}\`.`;
  const [ofController, ...ofLeases] = await Promise.all([
    controller && !controller.isGone ? judge({ ...controller, index: 0 }, { only: [controller.node] }) : [],
    ...run.leases.map((lease) => (lease.state === "running" ? judge(lease, recordedChoiceOf(run)) : [])),
  ]);
  return {
    ...run,
    conditions: [...conditions, ...ofLeases.flat(), ...ofController.map((one) => ({ ...one, remedy }))],
  };
}

/**
 * Names the secrets to rotate for each node that a run has left, and that is revoked or blocked. A condition ends with its lease,
 * but the node still knows the secrets. An endorsement that has merely expired is no reason.
 */
export async function rotationWarningsOf(account: Account, run: InternalOverview): Promise<string[]> {
  const launched = run.record?.run;
  if (launched === undefined || exposedBy(launched).length === 0) return [];
  const nodes = new Set([...(launched.former ?? []), ...launched.leases].map(({ node }) => node));
  for (const { node, state } of run.leases) if (run.isActive && state === "running") nodes.delete(node);
  const warnings = [...nodes].map(async (node) => {
    const concern = await trustOf(account.signers[0])
      .concern(node, recordedChoiceOf(run), ENDORSEMENT_MAX_AGE_MS)
      .catch(() => undefined); // a result must be shown even if the policy cannot be read
    const isAccused = concern?.reason === "blocked" || concern?.lapse === "revoked" || concern?.revokedBy;
    return concern && isAccused ? lostTrustOf(launched, node, concern).error.message : [];
  });
  return (await Promise.all(warnings)).flat();
}
